"""Remove a disk permanently, after Ceph has copied its data to the remaining disks."""

from collections import Counter
from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace

from meshctl.agent.sizes import format_size
from meshctl.contract.cluster import Cluster
from meshctl.contract.membership import despite_errors
from meshctl.contract.replacement import Place
from meshctl.errors import RefusedError, WaitError
from meshctl.host.base import Host
from meshctl.services.ceph import OSD_DUMP, OSD_TREE, Command, ask, copying, osd_outage, tell
from meshctl.services.ceph.osdmap import buckets, osds_by_uuid
from meshctl.services.disks import Verdict
from meshctl.topology import Disk, Node, Topology, cephpools

from . import parse, purge
from .lookup import DiskOsds, find_osds, stop_osds
from .membership import NEARFULL, pool_sizes, usage

STALLED = 1800.0
"""Seconds without progress after which meshctl stops waiting for the data to move."""


async def leaving(node: Node, disk: Disk, host: Host, cluster: Cluster) -> Place:
    """Return the OSDs that would be removed with the disk.

    Raises RefusedError if the remaining disks cannot hold all copies of the data.
    """
    found = await _find(node, disk, host)
    if not found.osds:
        return Place((), found.disk.title, ("the disk has no OSD of this cluster",), ready=True)
    dump, tree, sizes = await ask(host, OSD_DUMP, OSD_TREE, {"prefix": "osd df", "to": "mgr"})
    serving = {one.id for one in dump.read(osds_by_uuid).values() if one.up and one.in_} - {*found.numbers}
    homes, used, copies = tree.read(buckets), sizes.read(usage), dump.read(pool_sizes)
    staying = {osd: name for osd, name in homes.items() if osd in serving}
    rest = without_disk(cluster.topology, node, disk)
    reasons = [*replica_blockers(rest, copies, staying, one_host=set(homes.values()) == {node.name})]
    reasons = reasons or [*capacity_blockers(node.name, homes, staying, used, max(copies.values(), default=1))]
    if reasons:
        advice = f"Add a disk first, or replace this disk: `meshctl disk replace {cluster.topology.source} "
        advice += f"{node.name}:{disk.path} --working`."
        raise RefusedError(node.name, f"{disk.path} cannot be removed: {'; '.join(reasons)}", advice=advice)
    size = format_size(1024 * sum(used.get(osd, (0, 0))[0] for osd in found.numbers))
    state = f"the disk holds {size}" if all(osd.up for osd in found.osds) else "its OSD is down"
    return Place(tuple(f"osd.{osd}" for osd in found.numbers), found.title, (state,), ready=True)


async def _find(node: Node, disk: Disk, host: Host) -> DiskOsds:
    """Find the OSDs of a disk that is being removed.

    If the disk's OSD has already been removed, an unrelated OSD that is down is not attributed to this disk.
    """
    found = await find_osds(node, disk, host)
    return replace(found, osds=()) if found.verdict is Verdict.PURGED and not found.here else found


def without_disk(topology: Topology, node: Node, disk: Disk) -> Topology:
    """Return a copy of the topology from which the given disk is removed."""
    smaller = replace(node, disks=tuple(one for one in node.disks if one != disk))
    return replace(topology, nodes=tuple(smaller if one == node else one for one in topology.nodes))


def replica_blockers(
    rest: Topology, copies: Mapping[str, int], staying: Mapping[int, str], *, one_host: bool = False
) -> Iterator[str]:
    """Yield an error message for each pool that would have too few hosts or disks for its number of copies.

    `staying` maps OSD IDs to host names. It contains the remaining OSDs that are `up` and `in`. `one_host` says
    whether all disks are in one host already, where the copies are on different disks by default.
    """
    for pool in cephpools.pools(rest):
        by_disk = pool.stated.failure_domain == "osd" or (one_host and not pool.stated.failure_domain)
        places = min(cephpools.failure_domain_count(rest, pool), len(staying) if by_disk else len({*staying.values()}))
        pairs = sum(count > 1 for count in Counter(staying.values()).values())
        if cephpools.can_pair(rest, pool) and copies.get(pool.name) == 2 * pairs == cephpools.PAIRED_COPIES:
            continue
        if places < copies.get(pool.name, 0):
            left = f"{places} {'disks' if by_disk else 'hosts'}"
            yield f"pool '{pool.name}' keeps {copies[pool.name]} copies, but only {left} would be left for them"


def capacity_blockers(
    host: str, homes: Mapping[int, str], staying: Mapping[int, str], used: Mapping[int, tuple[int, int]], copies: int
) -> Iterator[str]:
    """Yield an error message if the removed disk's data would not fit on the remaining disks.

    If every host already holds one copy, the data can move only to other disks of the same host.
    """
    hosts = {*staying.values()}
    receivers = {host} if host in hosts and len(hosts) <= copies else {host, *hosts}
    needed = 1024 * sum(used.get(osd, (0, 0))[0] for osd, name in homes.items() if name in receivers)
    room = int(1024 * NEARFULL * sum(used.get(osd, (0, 0))[1] for osd, name in staying.items() if name in receivers))
    if needed > room:
        yield f"{format_size(needed)} would have to fit into {format_size(room)} on {', '.join(sorted(receivers))}"


async def remove(node: Node, disk: Disk, host: Host, cluster: Cluster) -> None:
    """Move the data off the disk's running OSDs, and purge them once Ceph reports that they are safe to destroy."""
    found = await _find(node, disk, host)
    if not found.osds:
        return
    (tree,) = await ask(host, OSD_TREE)
    weights, reason = tree.read(parse.weights), f"{disk.path} is being removed"
    # With `osd out`, the host would keep its weight in CRUSH until the purge, and data would move twice.
    lighter: list[Command] = [
        {"prefix": "osd crush reweight", "name": f"osd.{osd}", "weight": 0.0}
        for osd in found.numbers
        if weights.get(osd)
    ]
    if lighter:
        await tell(host, lighter, reason=f"{reason}: its data moves to the other disks")
    await _wait_until_unused(cluster, host, found)
    await stop_osds(node, host, found)
    await purge.purge(host, found.numbers, reason=reason)


async def _wait_until_unused(cluster: Cluster, host: Host, found: DiskOsds) -> None:
    needed = despite_errors(lambda: _why_needed(host, found.numbers))
    try:
        await copying.Copying(cluster, host, "the disk's data to move", needed, every=1).wait(seconds=STALLED)
    except WaitError as error:
        weight = found.disk.size / len(found.numbers) / 2**40
        undo = " && ".join(f"ceph osd crush reweight osd.{osd} {weight:.4f}" for osd in found.numbers)
        advice = "Check `ceph health detail` for the cause, then run the same command again."
        advice += f" To keep the disk, run `{undo}`." if found.here else ""
        raise RefusedError(host.name, f"Ceph has stopped moving the disk's data: {error.seen}", advice=advice) from None


async def _why_needed(host: Host, osds: Collection[int]) -> str:
    (answer,) = await ask(host, osd_outage.safe_to_destroy(osds), ok=None)
    return (answer.error.strip() or "Ceph still needs the OSD") if answer.status else await osd_outage.unclean(host)
