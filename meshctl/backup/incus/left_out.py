"""List the Incus and Ceph data that a backup archive does not include."""

import json
from collections.abc import AsyncIterator, Collection, Sequence

from meshctl.agent import database
from meshctl.contract.cluster import Cluster
from meshctl.host.base import Host
from meshctl.services.ceph.usage import size, stored
from meshctl.services.incus.database import select
from meshctl.services.parsing import parse_output
from meshctl.topology import Topology
from meshctl.topology.cephpools import GATEWAY_METADATA_POOLS, pools

from . import catalog
from .exports import IMAGES, LOCAL
from .sizes import LOCAL_DRIVERS, Volume, all_volumes, used_bytes
from .volumes import OSD_POOL

_NAMED = 5

_OF_INCUS = ("container_", "virtual-machine_", "custom_", "image_", "zombie_", "incus_", "meshctl-")


async def left_out(cluster: Cluster, included: Collection[str]) -> list[str]:
    """Describe the data that the backup omits, with one line per pool and one line for images.

    Omitted files on CephFS are reported by the CephFS role.
    """
    host = next(iter(cluster.hosts.values()))
    volumes, on_ceph, lines = await all_volumes(host), await catalog.rbd_pools(host), []
    for pool, driver in dict.fromkeys((one.pool, one.driver) for one in volumes):
        own = [one for one in volumes if one.pool == pool]
        what = f"the data of {_names(own)} on the pool {pool}"
        if pool in on_ceph and "volumes" not in included:
            lines.append(f"{what} ({size((await stored(host)).get(on_ceph[pool][OSD_POOL], 0))}; --volumes adds it)")
        elif driver in LOCAL_DRIVERS and LOCAL not in included:
            lines.append(f"{what} ({size(sum([await used_bytes(cluster, one) for one in own]))})")
        elif driver == "cephfs" and (copied := [one for one in own if one.snapshots]):
            lines.append(f"the snapshots of {_names(copied)} on the pool {pool} (size unknown)")
        elif pool not in on_ceph and driver not in {"cephfs", *LOCAL_DRIVERS}:
            lines.append(f"{what}, which is outside of this cluster (size unknown)")
    lines += [
        line async for line in _unmanaged_data(host, cluster.topology, [one[OSD_POOL] for one in on_ceph.values()])
    ]
    own_images = [] if IMAGES in included else await select(host, database.OWN_IMAGES)
    return lines + [
        f"Incus images that cannot be downloaded again ({n}, {size(total)})" for n, total in own_images if n
    ]


def _names(volumes: Sequence[Volume]) -> str:
    names = [f"{one.project}/{one.name}".removeprefix("default/") for one in volumes]
    return ", ".join(names[:_NAMED]) + (f" and {len(names) - _NAMED} more" if names[_NAMED:] else "")


async def _unmanaged_data(host: Host, topology: Topology, of_incus: Collection[str]) -> AsyncIterator[str]:
    """Yield a line for each unmanaged Ceph pool, and for each unmanaged RBD image in the pools that Incus uses.

    Unmanaged data belongs to neither Incus nor the topology, and is therefore never backed up.
    """
    known = {
        ".mgr",
        *GATEWAY_METADATA_POOLS,
        *of_incus,
        *(pool.name for pool in pools(topology) if pool.application != "rbd"),
    }
    for name, used in (await stored(host)).items():
        if used and name not in known:
            yield f"Ceph's pool {name} ({size(used)}), which is not used by Incus or the topology's CephFS or S3"
    for pool in of_incus:
        for image in (await host.query(["rbd", "ls", pool])).stdout.splitlines():
            if not image.startswith(_OF_INCUS):
                info = await host.query(["rbd", "info", "--format=json", f"{pool}/{image}"])
                total = parse_output(host.name, info.argv, lambda output: int(json.loads(output)["size"]), info.stdout)
                yield f"the RBD image {pool}/{image} (up to {size(total)}), which Incus does not know"
