"""List the data in the cluster and in its guests that meshctl has no way to back up."""

import json
from collections.abc import AsyncIterator, Collection, Iterator, Mapping, Sequence

from meshctl.agent.instances.inventory import TRUE
from meshctl.agent.instances.mobility import SHARES
from meshctl.agent.sizes import format_size
from meshctl.contract.backup import UNMANAGED, Omission
from meshctl.contract.cluster import Cluster
from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.services.ceph.usage import stored
from meshctl.services.parsing import parse_output
from meshctl.topology import Topology
from meshctl.topology.cephpools import GATEWAY_METADATA_POOLS, pools

from . import catalog
from .catalog import Item
from .dependencies import attached_volumes
from .sizes import LOCAL_DRIVERS, Volume
from .volumes import DATA_POOL, OSD_POOL

_OF_INCUS = ("container_", "virtual-machine_", "custom_", "image_", "zombie_", "incus_", "meshctl-")
_WITHOUT_STORED_DATA = (f"{SHARES}/", "/proc/", "/run/", "/sys/", "/var/run/")
"""The directories in which a host stores nothing: the mount points of shares, and the kernel's own file systems."""


async def unmanaged_data(cluster: Cluster, volumes: Sequence[Volume]) -> list[Omission]:
    host = cluster.leader
    items, rbd_pools = await catalog.list_for_backup(host), await catalog.rbd_pools(host)
    incus_pools = (await incusapi.read(host, incusapi.POOLS, incusapi.pools)).values()
    on_ceph = {one.name for one in incus_pools if one.config.get(f"{one.kind}.cluster_name") == "ceph"}
    return [
        *_volumes_outside(volumes, on_ceph, items),
        *_buckets_outside([one for one in incus_pools if one.name not in on_ceph]),
        *_host_paths(items),
        *[one async for one in _other_data_on_ceph(host, cluster.topology, rbd_pools.values())],
    ]


def _volumes_outside(volumes: Sequence[Volume], on_ceph: Collection[str], items: Sequence[Item]) -> Iterator[Omission]:
    """Yield the instances and volumes that are neither on this cluster's Ceph nor on a local pool."""
    for volume in volumes:
        if volume.pool not in on_ceph and volume.driver not in LOCAL_DRIVERS:
            what = f"the data of {volume.full_name} on the pool {volume.pool}, which is outside of this cluster"
            yield Omission(what, UNMANAGED, volume.full_name, _users(volume, items))


def _users(volume: Volume, items: Sequence[Item]) -> list[str]:
    return [
        instance.full_name
        for instance in items
        if instance.kind == "instance"
        and any(
            (one.pool, one.full_name) == (volume.pool, volume.full_name) for one in attached_volumes(instance, items)
        )
    ]


def _buckets_outside(other_pools: Sequence[incusapi.Resource]) -> Iterator[Omission]:
    for pool in other_pools:
        for url in pool.used_by:
            collection, _, name = url.partition("?")[0].rpartition("/")
            if collection.endswith(f"/{pool.name}/buckets"):
                yield Omission(f"the bucket {name} on the pool {pool.name}, which is not on Ceph's gateway", UNMANAGED)


def _host_paths(items: Sequence[Item]) -> Iterator[Omission]:
    """Yield the directories and block devices of a host to which an instance may write."""
    for instance in (one for one in items if one.kind == "instance"):
        for device in (instance.body.get("expanded_devices") or {}).values():
            if _is_writable_host_path(device):
                yield Omission(f"the host's {device['source']} in the {instance}", UNMANAGED, instance.full_name)


def _is_writable_host_path(device: Mapping[str, str]) -> bool:
    source = device.get("source", "")
    if device.get("type") != "disk" or not source.startswith("/"):
        return False
    is_read_only = device.get("readonly", "").lower() in TRUE or source.endswith(".iso")
    return not is_read_only and not f"{source}/".startswith(_WITHOUT_STORED_DATA)


async def _other_data_on_ceph(
    host: Host, topology: Topology, of_incus: Collection[Mapping[str, str]]
) -> AsyncIterator[Omission]:
    """Yield the pools and RBD images that belong neither to Incus nor to the topology's CephFS or S3.

    A pool for RBD is judged by its images, because it stores some bytes even if it has none.
    """
    used = await stored(host)
    for_rbd = {one[OSD_POOL] for one in of_incus} | {one.name for one in pools(topology) if one.application == "rbd"}
    known = {".mgr", *GATEWAY_METADATA_POOLS, *for_rbd, *(one.name for one in pools(topology))}
    known |= {one[DATA_POOL] for one in of_incus if DATA_POOL in one}
    for name, count in used.items():
        if count and name not in known:
            what = (
                f"Ceph's pool {name} ({format_size(count)}), which is not used by Incus or the topology's CephFS or S3"
            )
            yield Omission(what, UNMANAGED)
    for pool in sorted(for_rbd & used.keys()):
        for image in (await host.query(["rbd", "ls", pool])).stdout.splitlines():
            if not image.startswith(_OF_INCUS):
                total = format_size(await _image_size(host, f"{pool}/{image}"))
                yield Omission(f"the RBD image {pool}/{image} (up to {total}), which Incus does not know", UNMANAGED)


async def _image_size(host: Host, image: str) -> int:
    info = await host.query(["rbd", "info", "--format=json", image])
    return parse_output(host.name, info.argv, lambda output: int(json.loads(output)["size"]), info.stdout)
