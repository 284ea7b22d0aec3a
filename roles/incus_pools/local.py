"""Check before any change that each host has the kernel support and empty disks that its storage pools need."""

from collections.abc import Mapping

from meshctl.contract.cluster import Cluster
from meshctl.errors import HostsError, RefusedError
from meshctl.host.base import Host
from meshctl.services.disks import Verdict, describe, judge_disk, obstacle, read_disks
from meshctl.services.incus.creation import Wanted
from meshctl.topology import Node, Topology

HOME = "/var/lib/incus/storage-pools"

_KERNEL = {
    "btrfs": "btrfs",
    "cephfs": "the ceph module",
    "lvm": "the device mapper",
    "zfs": "the zfs module",
}

# Arguments: driver and name of each pool. Prints `lacks DRIVER` and `new NAME`; read-only, also on a bare host.
_LOOK = """
PATH=$PATH:/usr/sbin:/sbin
mounts() { grep -qw "$1" /proc/filesystems || modprobe -nq "$1"; }
while [ $# -gt 0 ]; do
    case $1 in
    btrfs | zfs) mounts "$1" ;;
    cephfs) mounts ceph ;;
    lvm) [ -c /dev/mapper/control ] || modprobe -nq dm_mod ;;
    esac || echo "lacks $1"
    [ -d "$0/$2" ] || echo "new $2"
    shift 2
done 2>/dev/null
"""


async def foresee(cluster: Cluster, pools: list[Wanted]) -> None:
    """Raise RefusedError if a host's kernel does not support a pool's driver, or a pool's disk is not empty."""
    if pools := [pool for pool in pools if pool.kind != "ceph"]:
        found = await cluster.each(lambda node, host: _refusals(cluster, pools, node, host))
        if refused := [one for errors in found.values() for one in errors]:
            raise refused[0] if len(refused) == 1 else HostsError(refused)


async def _refusals(cluster: Cluster, pools: list[Wanted], node: Node, host: Host) -> list[RefusedError]:
    words = [word for pool in pools for word in (pool.kind, pool.name)]
    lines = (await host.query(["sh", "-c", _LOOK, HOME, *words], ok=None)).stdout.splitlines()
    new = {pool.name: pool for pool in pools if f"new {pool.name}" in lines}
    lacking = [pool for pool in new.values() if f"lacks {pool.kind}" in lines]
    unable = [_kernel_error(host.name, pool) for pool in lacking]
    return [*unable, *(await _used_disk_errors(cluster, node, host, new))]


def _kernel_error(host: str, pool: Wanted) -> RefusedError:
    return RefusedError(
        host,
        f"the kernel lacks {_KERNEL[pool.kind]}, which the storage pool {pool.name} needs",
        advice=f"Install it on the host, or remove incus.storage.{pool.name} from the topology.",
    )


async def _used_disk_errors(cluster: Cluster, node: Node, host: Host, new: Mapping[str, Wanted]) -> list[RefusedError]:
    wiped = cluster.wiped(node)
    disks = _disks(cluster.topology, node, new)
    return [
        _disk_error(
            host.name, pool, path, f"{disk.title} {judge_disk(disk, None).value}: {describe(disk)}", obstacle(disk)
        )
        for path, disk in (await read_disks(host, [path for path in disks if path not in wiped])).items()
        for pool in [disks[path]]
        if judge_disk(disk, None) is not Verdict.EMPTY
    ]


def _disk_error(host: str, pool: str, path: str, what: str, hindrance: tuple[str, str] | None) -> RefusedError:
    by_hand = f"If its data is not needed, run the same command with --wipe {host}:{path} to erase it."
    return RefusedError(
        host,
        f"{what}; the disk is configured for the storage pool {pool}",
        advice=hindrance[1] if hindrance else by_hand,
    )


def _disks(topology: Topology, node: Node, new: Mapping[str, Wanted]) -> dict[str, str]:
    """Map the disk of each pool that does not exist yet to the pool's name."""
    found = {topology.incus.storage[name].disk(node.name): name for name in new}
    return {path: name for path, name in found.items() if path}
