"""Purge the OSDs of a lost or removed host, once all their data is available on other hosts."""

import json
from collections.abc import Collection
from dataclasses import dataclass

from meshctl.contract.cluster import Cluster
from meshctl.contract.maintenance import any_other_host
from meshctl.contract.membership import BACKFILL_TIMEOUT, FAILURE_DETECTION, Membership, despite_errors
from meshctl.errors import ConnectError, ConnectionLost, RefusedError, WaitError
from meshctl.host.base import Host
from meshctl.services.ceph import CONFIG_DUMP, Command, Setting, ask, copying, osd_outage, tell
from meshctl.services.ceph.osdmap import buckets, osds_by_uuid
from meshctl.services.disks import read_disks
from meshctl.services.incus.osd_machines import has_machine
from meshctl.services.parsing import parser
from meshctl.topology import Node

from . import parse, purge

NEARFULL = 0.85
"""The used fraction of an OSD above which Ceph warns (mon_osd_nearfull_ratio)."""

_MGR: Command = {"prefix": "mgr stat"}


@dataclass(frozen=True, slots=True)
class Entries:
    """Ceph's entries for a host: whether it is in CRUSH, its OSDs with their UUIDs, and its flags."""

    host: bool
    osds: dict[int, str]
    flags: tuple[str, ...]


async def stale_members(node: Node, host: Host, cluster: Cluster) -> list[str]:
    """List the OSDs that CRUSH assigns to the node but that are not on any disk of the node's current machine."""
    return [f"osd.{osd}, whose data Ceph copies again" for osd in await _stale_osds(node, host, cluster)]


async def remove_member(node: Node, host: Host, cluster: Cluster) -> None:
    """Purge the node's stale OSDs, then remove the empty host from CRUSH.

    The purge waits until the OSDs are down and every placement group is active without them.
    """
    other = any_other_host(node, cluster)
    if stale := await _stale_osds(node, host, cluster):
        await _wait_down(node, other, stale)
        await _wait_served(node, other, stale)
        reason = f"removing {node.name} from the cluster"
        await purge.purge(other, stale, reason=reason)
    await _remove_host(node, other, cluster)


async def wait_recovered(node: Node, host: Host, cluster: Cluster) -> None:
    """Wait until every placement group is clean. The role ceph_vm waits for OSDs in virtual machines."""
    del host
    if not node.vm_disks:
        await osd_outage.wait_refilled(node, cluster)


async def blockers(node: Node, cluster: Cluster) -> list[str]:
    """Return why the host cannot be removed: too few hosts for a pool's copies, or too little space for its data."""
    other = any_other_host(node, cluster)
    own = await osd_outage.osds_of(node, other, cluster)
    if not own:
        return []
    tree, dump = await ask(other, osd_outage.TREE, osd_outage.DUMP)
    left = {name for osd, name in tree.read(buckets).items() if osd not in own}
    few = [
        f"pool '{pool}' keeps {size} copies on different hosts, "
        f"but the number of hosts with OSDs would drop to {len(left)}"
        for pool, size in dump.read(pool_sizes).items()
        if size > len(left)
    ]
    serving = [osd.id for osd in dump.read(osds_by_uuid).values() if osd.up and osd.in_ and osd.id in own]
    return [*few, *await _capacity_blockers(other, own, serving)]


async def leave(node: Node, host: Host, cluster: Cluster) -> None:
    """Move all data off the host's running OSDs, and wait until they are safe to destroy."""
    del host
    other = any_other_host(node, cluster)
    osds = (await _entries(node, other, cluster)).osds
    if not osds:
        return
    (tree,) = await ask(other, osd_outage.TREE)
    weights = tree.read(parse.weights)
    # With `osd out`, the host would keep its CRUSH weight until its removal, and data would move twice.
    reweights: list[Command] = [
        {"prefix": "osd crush reweight", "name": f"osd.{osd}", "weight": 0.0} for osd in osds if weights.get(osd)
    ]
    if reweights:
        await tell(other, reweights, reason=f"{node.name} is being removed: its data moves to the other hosts")
    draining = despite_errors(lambda: _drain_progress(other, osds))
    await copying.Copying(cluster, other, f"the data of {node.name} to move", draining, every=1).wait(
        seconds=BACKFILL_TIMEOUT
    )
    (answer,) = await ask(other, osd_outage.safe_to_destroy(osds), ok=None)
    if answer.status:
        message = answer.error.strip() or answer.output
        raise RefusedError(
            node.name,
            f"the host's OSDs are not safe to destroy: {message}",
            advice="Check `ceph -s`, then run the command again.",
        )


async def purge_name(node: Node, cluster: Cluster) -> None:
    """Remove the host's OSD memory target from the configuration database."""
    other = any_other_host(node, cluster)
    (config,) = await ask(other, CONFIG_DUMP)
    if node.name in config.read(parse.memory_targets):
        unset = Setting(f"osd/host:{node.name}", "osd_memory_target", "").remove
        await tell(other, [unset], reason=f"{node.name} was removed from the cluster")


async def _drain_progress(other: Host, osds: Collection[int]) -> str:
    (groups,) = await ask(other, osd_outage.GROUPS)
    acting = groups.read(osd_outage.acting)
    remaining = sum(1 for _, acts in acting.values() if acts & set(osds))
    return (
        f"{remaining} of {len(acting)} placement groups are still on the host"
        if remaining
        else await osd_outage.unclean(other)
    )


async def _capacity_blockers(other: Host, osds: Collection[int], serving: Collection[int]) -> list[str]:
    """Return an error message if the data would not fit in the cluster after `osds` are removed.

    `serving` holds those of `osds` that are `up` and `in`. The Ceph manager reports sizes only for OSDs in that state.
    """
    (answer,) = await ask(other, {"prefix": "osd df", "to": "mgr"})
    sizes = answer.read(usage)
    if unknown := sorted(osd for osd in serving if not sizes.get(osd, (0, 0))[1]):
        return [f"the manager reports no disk usage for {', '.join(f'osd.{osd}' for osd in unknown)}"]
    used = sum(used for used, _ in sizes.values())
    room = sum(size for osd, (_, size) in sizes.items() if osd not in osds)
    if used <= NEARFULL * room:
        return []
    fit = f"but the other OSDs can hold only {NEARFULL * room / 1e6:.0f} GB when {NEARFULL:.0%} full"
    return [f"the data would not fit: {used / 1e6:.0f} GB are used, {fit}"]


async def _stale_osds(node: Node, host: Host, cluster: Cluster) -> tuple[int, ...]:
    seen = await _entries(node, any_other_host(node, cluster), cluster)
    if not seen.osds or await _runs_machines(node, host):
        return ()
    here = await _uuids(node, host, frozenset(cluster.wiped(node)))
    return tuple(osd for osd, uuid in seen.osds.items() if uuid not in here)


async def _runs_machines(node: Node, host: Host) -> bool:
    """Return whether the host has virtual machines for OSDs. They can hide its disks, and are created after a purge."""
    try:
        return any([await has_machine(host, disk) for disk in node.vm_disks])
    except (ConnectError, ConnectionLost):
        return False


async def _entries(node: Node, other: Host, cluster: Cluster) -> Entries:
    own = await osd_outage.osds_of(node, other, cluster)
    tree, dump = await ask(other, osd_outage.TREE, osd_outage.DUMP)
    uuids = {osd.id: uuid for uuid, osd in dump.read(osds_by_uuid).items()}
    flags = dump.read(osd_outage.host_flags).get(node.name, ())
    return Entries(node.name in tree.read(hosts), {osd: uuids.get(osd, "") for osd in own}, flags)


async def _uuids(node: Node, host: Host, to_wipe: frozenset[str]) -> frozenset[str]:
    """Return the UUIDs of the OSDs on the node's current machine, including disks moved from the old machine."""
    staying = [disk.path for disk in node.osd_disks if disk.path not in to_wipe]
    try:
        found = await read_disks(host, staying)
    except (ConnectError, ConnectionLost):
        return frozenset()
    return frozenset(osd.uuid for disk in found.values() for osd in disk.osds)


async def _wait_down(node: Node, other: Host, osds: Collection[int]) -> None:
    async def alive() -> str:
        (dump,) = await ask(other, osd_outage.DUMP)
        up = dump.read(osd_outage.up_osds)
        return ", ".join(f"osd.{osd} is up" for osd in osds if osd in up)

    try:
        await other.until(f"{node.name}'s OSDs to be down", despite_errors(alive), timeout=FAILURE_DETECTION)
    except WaitError as error:
        raise RefusedError(
            node.name,
            f"{error.seen}, but not on a disk of the machine at {node.management}",
            advice="Switch the old host off first. To remove a running host, use meshctl remove.",
        ) from None


async def _wait_served(node: Node, other: Host, osds: Collection[int]) -> None:
    """Wait until all data is available without the given OSDs, and raise RefusedError on timeout.

    The OSDs must not be purged as long as data is unavailable, because their disks may hold the last readable copy.
    """
    try:
        await other.until(
            "an active manager", despite_errors(lambda: _why_no_manager(node, other)), timeout=FAILURE_DETECTION
        )
        await other.until(
            "placement groups to be active without the host's OSDs",
            despite_errors(lambda: osd_outage.pending_groups(other, osds)),
            timeout=FAILURE_DETECTION,
        )
    except WaitError as error:
        raise RefusedError(
            node.name,
            f"some data is unavailable without the host's OSDs: {error.seen}",
            advice="`ceph pg dump_stuck` and `ceph health detail` show what is missing. The last copy may be on the "
            "disks of the old host. Move these disks into the new machine to run their OSDs there.",
        ) from None


async def _why_no_manager(node: Node, other: Host) -> str:
    (answer,) = await ask(other, _MGR)
    name, available = answer.read(manager)
    return "" if available and name != node.name else f"{name or 'no manager'} is active"


async def _remove_host(node: Node, other: Host, cluster: Cluster) -> None:
    seen = await _entries(node, other, cluster)
    commands: list[Command] = []
    if seen.host and not seen.osds:
        if left := sorted({osd_outage.STAY, osd_outage.WAIT}.intersection(seen.flags)):
            commands.append(osd_outage.group("unset", node, *left))
        commands.append({"prefix": "osd crush rm", "name": node.name})
    if commands:
        await tell(other, *([command] for command in commands), reason=f"{node.name} has no OSDs left")


@parser
def hosts(osd_tree: str) -> frozenset[str]:
    """Return the hosts in CRUSH, including hosts without OSDs, from `ceph osd tree`."""
    return frozenset(node["name"] for node in json.loads(osd_tree)["nodes"] if node["type"] == "host")


@parser
def pool_sizes(osd_dump: str) -> dict[str, int]:
    """Return the number of copies of each pool, from `ceph osd dump`."""
    return {str(pool["pool_name"]): int(pool["size"]) for pool in json.loads(osd_dump)["pools"]}


@parser
def usage(osd_df: str) -> dict[int, tuple[int, int]]:
    """Return the used and total kB of each OSD, from `ceph osd df`."""
    return {int(osd["id"]): (int(osd["kb_used"]), int(osd["kb"])) for osd in json.loads(osd_df)["nodes"]}


@parser
def manager(mgr_stat: str) -> tuple[str, bool]:
    """Return the name of the active manager and whether it is available, from `ceph mgr stat`."""
    stat = json.loads(mgr_stat)
    return str(stat["active_name"]), bool(stat["available"])


MEMBERSHIP = Membership(
    uses=frozenset({"ceph_mgr"}),  # the manager reports the placement groups
    stale_members=stale_members,
    remove_member=remove_member,
    wait_recovered=wait_recovered,
    blockers=blockers,
    leave=leave,
    purge_name=purge_name,
)
