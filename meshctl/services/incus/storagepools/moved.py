"""Refuse to change the source of an existing storage pool, and explain how to move its data instead."""

from meshctl.contract.cluster import Cluster
from meshctl.errors import HostsError, RefusedError
from meshctl.host.base import Host
from meshctl.services.incus import Resource
from meshctl.services.incus.creation import Wanted

from . import judge, sources, wanted

_DEFAULT_SOURCE = "the default location"


async def refuse(host: Host, cluster: Cluster, pool: Wanted, there: Resource) -> None:
    """Raise RefusedError if the topology configures a different source than the storage pool was created with."""
    if pool.kind in {"ceph", "cephfs"}:
        moved = {host.name: (judge.place(there), wanted.place(pool))}
    else:
        seen = await sources.member_configs(host, there)
        moved = {
            name: (sources.source(seen[name]), config.get("source", "")) for name, config in pool.per_member.items()
        }
    differ = [(name, *places) for name, places in moved.items() if places[0] != places[1]]
    others = [one for one in differ if not await _same_disk(cluster.hosts[one[0]], *one[1:])]
    if refused := [_source_error(pool, *one) for one in others]:
        raise refused[0] if len(refused) == 1 else HostsError(refused)


def _source_error(pool: Wanted, host: str, seen: str, configured: str) -> RefusedError:
    key = f"incus.storage.{pool.name}" if pool.once else "ceph.pool"
    move = f"incus move INSTANCE --storage NEW; incus storage volume move {pool.name}/VOLUME NEW/VOLUME"
    return RefusedError(
        host,
        f"the storage pool {pool.name} is on {seen or _DEFAULT_SOURCE}, "
        f"which can't be changed to {configured or _DEFAULT_SOURCE}",
        advice=f"To keep the pool, {f'configure {seen}' if seen else 'leave the source unset'} in {key}. "
        "To move its contents, add a pool with the "
        f"new source to incus.storage, run bootstrap, and then run: {move}",
    )


async def _same_disk(host: Host, seen: str, configured: str) -> bool:
    """Return whether two device paths refer to the same disk."""
    if not (seen.startswith("/dev/") and configured.startswith("/dev/")):
        return False
    real = (await host.query(["readlink", "-m", "--", seen, configured])).stdout.splitlines()
    return len({*real}) == 1
