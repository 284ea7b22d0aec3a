"""Decide how many copies of its data a pool keeps.

meshctl increases the number automatically, but reduces it only if the topology explicitly sets a lower number.
The exception is a pool with four copies on two hosts, which changes to three copies when a third host gets disks.

On a single host, the copies are on different disks. They move to different hosts when there are enough of them.
"""

from collections.abc import Iterable, Mapping

from meshctl.errors import RefusedError
from meshctl.services.ceph import Command
from meshctl.topology import Topology
from meshctl.topology.cephpools import (
    MOST_COPIES,
    PAIRED_COPIES,
    can_pair,
    configured_replicas,
    disks,
    failure_domain_count,
    is_on_one_host,
    replicas,
)
from meshctl.topology.cephpools import Pool as ConfiguredPool

from .parse import Pool

_DEFAULT_RULE = 0
"""The id of `replicated_rule`, with which Ceph creates pools."""


def wanted_pool(topology: Topology, configured: ConfiguredPool, seen: Pool | None) -> Pool:
    """Return the `size`, `min_size` and application that a pool should have.

    The operator may have raised `size` manually, so it is reduced only if the topology sets the number of copies. For
    the same reason, `min_size` is not reduced as long as `size` is unchanged.
    """
    size = configured_replicas(topology, configured) or _default_size(topology, configured, seen)
    least = size - size // 2
    if seen and seen.size == size:
        least = max(least, min(seen.min_size, size))
        paired = seen.paired and failure_domain_count(topology, configured) < size
        paired |= can_pair(topology, configured) and (configured.placed or seen.rule == _DEFAULT_RULE)
    else:
        paired = can_pair(topology, configured)
    paired = paired and size == PAIRED_COPIES
    by_disk = not paired and _needs_disks_as_domains(topology, configured, seen, size)
    applications = frozenset({configured.application})
    return Pool(size, configured.stated.min_size or least, applications, paired=paired, by_disk=by_disk)


def _needs_disks_as_domains(topology: Topology, configured: ConfiguredPool, seen: Pool | None, size: int) -> bool:
    """Return whether a pool of `size` copies gets the rule for a first host. A rule that the owner chose is kept."""
    if configured.stated.failure_domain or len(disks(topology, configured)) >= size:
        return False
    if seen and seen.by_disk:
        return True
    may_choose = seen is None or seen.rule == _DEFAULT_RULE or configured.placed
    return may_choose and is_on_one_host(topology, configured)


def _domains(topology: Topology, configured: ConfiguredPool, seen: Pool) -> int:
    """Return the number of failure domains that an existing pool has with its present kind of rule."""
    if configured.stated.failure_domain:
        return failure_domain_count(topology, configured)
    there = disks(topology, configured)
    return sum(there) if seen.by_disk and len(there) < seen.size else len(there)


def _default_size(topology: Topology, configured: ConfiguredPool, seen: Pool | None) -> int:
    """Return the number of copies for a pool without `replicas`.

    An existing pool never changes from two copies to four, or from one copy to several in the same host, because its
    data might not fit.
    """
    if seen is None:
        return replicas(topology, configured)
    one_each = min(MOST_COPIES, _domains(topology, configured, seen))
    return one_each if seen.paired and one_each == MOST_COPIES else max(one_each, seen.size)


def _places(topology: Topology, pool: ConfiguredPool, seen: Pool) -> int:
    """Return the largest number of copies that the topology's disks can hold."""
    return PAIRED_COPIES if can_pair(topology, pool) else max(1, _domains(topology, pool, seen))


def refuse_fewer(host: str, topology: Topology, pools: Iterable[ConfiguredPool], seen: Mapping[str, Pool]) -> None:
    """Raise RefusedError if too few hosts have disks to hold a pool's current number of copies.

    No error is raised if the topology explicitly sets the number of copies.
    """
    affected = [
        pool
        for pool in pools
        if pool.name in seen
        and not configured_replicas(topology, pool)
        and _default_size(topology, pool, seen[pool.name]) > _places(topology, pool, seen[pool.name])
    ]
    if not affected:
        return
    first, kept = affected[0], ", ".join(f"{pool.name} keeps {seen[pool.name].size}" for pool in affected)
    available = max(1, _domains(topology, first, seen[first.name]))
    raise RefusedError(
        host,
        f"the pools' data would have fewer copies: {kept}, "
        f"but in {topology.source} {_describe_available(first, seen[first.name], available)}",
        advice="If a disk failed, keep it in the topology, replace it with an empty disk and run bootstrap. To keep "
        f"fewer copies from now on, set this in the topology: `ceph: {{replicas: {available}}}`. "
        f"{_consequence(available)}",
    )


def _describe_available(pool: ConfiguredPool, seen: Pool, there: int) -> str:
    of_class = f" of class {pool.stated.device_class}" if pool.stated.device_class else ""
    if pool.stated.failure_domain == "osd" or seen.by_disk:
        return f"there {'is only 1 disk' if there == 1 else f'are only {there} disks'}{of_class}"
    return f"only {there} {'host has' if there == 1 else 'hosts have'} disks{of_class}"


def _consequence(copies: int) -> str:
    if copies == 1:
        return "With one copy the next disk failure loses data, so `accept` must also list `single-copy`."
    return f"With {copies} copies, writes need at least {copies - copies // 2} of them to be available."


def pool_differs(seen: Pool, wanted: Pool) -> bool:
    """Return whether a pool has the wrong size or min_size, or lacks an application. Extra applications are ignored."""
    sizes = (seen.size, seen.min_size) != (wanted.size, wanted.min_size)
    return sizes or bool(wanted.applications - seen.applications)


def resize_commands(name: str, seen: Pool, new: Pool) -> tuple[list[Command], list[Command]]:
    """Return separate command lists that set a pool's `size` and then its `min_size`.

    The order matters, because Ceph rejects a `min_size` that is greater than `size`.
    """
    size: Command = {"prefix": "osd pool set", "pool": name, "var": "size", "val": str(new.size)}
    if new.size == 1:
        size = {**size, "yes_i_really_mean_it": True}
    least: Command = {"prefix": "osd pool set", "pool": name, "var": "min_size", "val": str(new.min_size)}
    return [size] if seen.size != new.size else [], [least] if seen.min_size != new.min_size else []


def describe_resize(name: str, seen: Pool, new: Pool) -> str:
    """Describe the change of a pool's size and min_size for the operator, or return "" if nothing changes."""
    parts = []
    if seen.size != new.size:
        parts.append(f"keeps {new.size} {'copy' if new.size == 1 else 'copies'} instead of {seen.size}")
    if seen.min_size != new.min_size:
        parts.append(f"has a min_size of {new.min_size} instead of {seen.min_size}")
    return f"pool '{name}' {' and '.join(parts)}" if parts else ""
