"""Prepare Ceph for a planned outage of one host's OSDs, whether they run on the host or in its virtual machines.

The flag `noout`, set for that host only, keeps Ceph from copying its data elsewhere. The flag `noup` keeps its OSDs
from joining before its monitor does: placement groups cannot peer during a monitor election, so all writes would stall
for 5 s.

Neither flag may outlive the run that set it. A watchdog (`meshctl/services/systemd/watchdog.py`) on every other host
unsets the flags when the run's lock is released.
"""

import json
from collections.abc import Collection, Iterable

from meshctl.contract.cluster import Cluster
from meshctl.contract.maintenance import RESTORE_TIMEOUT, any_other_host, observer
from meshctl.contract.membership import BACKFILL_TIMEOUT, despite_errors
from meshctl.errors import RefusedError
from meshctl.host.base import Host
from meshctl.host.wait import listed
from meshctl.services.ceph import Answer, Command, ask, copying, drain_watch, tell
from meshctl.services.ceph.osdmap import addresses, buckets, homes
from meshctl.services.parsing import parser
from meshctl.services.systemd import watchdog
from meshctl.services.together import together
from meshctl.topology import Node

PEERING = 60.0
"""The timeout in seconds for placement groups to become active without the stopped OSDs. This usually takes 1 s."""

CATCH_UP = 3600.0
"""The timeout in seconds for restarted OSDs to recover. The timeout restarts as long as they make progress."""

STAY, WAIT = "noout", "noup"

TREE: Command = {"prefix": "osd tree"}
DUMP: Command = {"prefix": "osd dump"}
GROUPS: Command = {"prefix": "pg dump", "dumpcontents": ["pgs_brief"], "to": "mgr"}


async def blockers(node: Node, cluster: Cluster) -> list[str]:
    """Return the reasons why `ceph osd ok-to-stop` considers it unsafe to stop all OSDs of the host at once."""
    other = any_other_host(node, cluster)
    osds = await osds_of(node, other, cluster)
    if not osds:
        return []
    (answer,) = await ask(other, {"prefix": "osd ok-to-stop", "ids": [str(osd) for osd in osds], "to": "mgr"}, ok=None)
    return (
        []
        if answer.status == 0
        else [answer.error.strip() or "`ceph osd ok-to-stop` reports that stopping the OSDs is unsafe"]
    )


async def set_maintenance(node: Node, host: Host, cluster: Cluster) -> None:
    """Set the flags `noout` and `noup` for the host's OSDs. A watchdog unsets them if meshctl exits early."""
    del host
    other = any_other_host(node, cluster)
    if not await osds_of(node, other, cluster):
        return
    unset = ["ceph", "--connect-timeout", other.patience(10), "osd", "unset-group", f"{STAY},{WAIT}", node.name]
    await together(*(watchdog.start(peer, _watchdog(node), unset) for peer in _other_hosts(node, cluster)))
    missing = {STAY, WAIT} - await _flags(node, other)
    if missing:
        reason = "the host's OSDs will be back soon, so Ceph must not copy their data elsewhere"
        await tell(other, [group("set", node, *sorted(missing))], reason=reason)


async def refuse_unless_spare(node: Node, cluster: Cluster) -> None:
    """Raise RefusedError unless Ceph can keep serving data without the host's OSDs."""
    if objections := await blockers(node, cluster):
        raise RefusedError(
            node.name,
            f"the host's OSDs cannot be stopped safely: {'; '.join(objections)}",
            advice="Check the state of Ceph with `ceph -s`.",
        )


async def wait_until_served(other: Host, osds: Collection[int]) -> None:
    """Wait until all placement groups are active without the given stopped OSDs."""
    await other.until(
        "placement groups to become active without the stopped OSDs",
        lambda: pending_groups(other, osds),
        timeout=PEERING,
        every=0.1,
    )


async def admit(node: Node, cluster: Cluster) -> None:
    """Unset `noup`, so that the host's OSDs can join."""
    other = observer(node, cluster)
    if WAIT in await _flags(node, other):
        await tell(other, [group("unset", node, WAIT)], reason="the host's monitor is running, so its OSDs may join")


async def finish(node: Node, cluster: Cluster, osds: Collection[int], seconds: float = RESTORE_TIMEOUT) -> None:
    """Wait until the OSDs are up and have recovered, and then unset the flag `noout`.

    `seconds` is the timeout for the OSDs to come up.
    """
    other = observer(node, cluster)
    if osds:
        await other.until("the host's OSDs to come up", lambda: _down_osds(other, osds), timeout=seconds)
        await copying.Copying(cluster, other, "clean placement groups", lambda: unclean(other)).wait(seconds=CATCH_UP)
    if STAY in await _flags(node, other):
        await tell(other, [group("unset", node, STAY)], reason="the host's OSDs are back")
    watchdogs = (watchdog.stop(peer, _watchdog(node)) for peer in _other_hosts(node, cluster))
    await together(drain_watch.stop(cluster.host(node)), *watchdogs)


def _other_hosts(node: Node, cluster: Cluster) -> Iterable[Host]:
    return [cluster.host(other) for other in cluster.topology.nodes if other.name != node.name]


def _watchdog(node: Node) -> str:
    return f"{STAY}-{node.name}"


def group(verb: str, node: Node, *flags: str) -> Command:
    """Return the command that sets or unsets flags for the OSDs of one host."""
    return {"prefix": f"osd {verb}-group", "flags": ",".join(flags), "who": [node.name]}


async def _flags(node: Node, host: Host) -> set[str]:
    (dump,) = await ask(host, DUMP)
    return set(dump.read(host_flags).get(node.name, ()))


async def wait_refilled(node: Node, cluster: Cluster) -> None:
    """Wait until every placement group is clean after a node has got new OSDs."""
    asked = observer(node, cluster)
    pending = despite_errors(lambda: unclean(asked))
    await copying.Copying(cluster, asked, "clean placement groups", pending, every=1).wait(seconds=BACKFILL_TIMEOUT)


async def osds_of(node: Node, host: Host, cluster: Cluster) -> tuple[int, ...]:
    """Return the ids of a node's OSDs, queried through `host`."""
    tree, dump = await ask(host, TREE, DUMP)
    where = homes(cluster.topology.nodes, dump.read(addresses), tree.read(buckets))
    return tuple(sorted(osd for osd, name in where.items() if name == node.name))


async def _down_osds(host: Host, osds: Iterable[int]) -> str:
    (dump,) = await ask(host, DUMP)
    up = dump.read(up_osds)
    return listed(f"osd.{osd} is down" for osd in osds if osd not in up)


async def pending_groups(host: Host, osds: Iterable[int]) -> str:
    """Describe the placement groups that are inactive or still use one of the OSDs. Return "" if there are none."""
    dump, groups = await ask(host, DUMP, GROUPS)
    if still := sorted(dump.read(up_osds) & set(osds)):
        return ", ".join(f"osd.{osd} is up" for osd in still)
    states = groups.read(acting)
    pending = [name for name, (state, acts) in states.items() if acts & set(osds) or not _serves(state)]
    if pending:
        return (
            f"{len(pending)} of {len(states)} placement groups are not ready; {pending[0]} is {states[pending[0]][0]}"
        )
    return unreported(dump, states)


def _serves(state: str) -> bool:
    """Return whether a placement group is active and has no unfound objects.

    Unfound objects matter because their only current copy may be on a failed disk.
    """
    return "active" in state.split("+") and "unfound" not in state


def safe_to_destroy(osds: Collection[int]) -> Command:
    """Return the command whose status is 0 if the OSDs can be destroyed without losing data.

    The command requests plain output, because Ceph always returns 0 with JSON output.
    """
    return {"prefix": "osd safe-to-destroy", "ids": [str(osd) for osd in osds], "to": "mgr", "format": "plain"}


async def unclean(host: Host) -> str:
    """Return the states of the placement groups that are not clean, or "" if all are clean."""
    dump, groups = await ask(host, DUMP, GROUPS)
    states = groups.read(acting)
    dirty = sorted({state for state, _ in states.values() if not state.startswith("active+clean")})
    return ", ".join(dirty) or unreported(dump, states)


def unreported(dump: Answer, states: Collection[str]) -> str:
    """Return a message if some placement groups have not yet reported to the Ceph manager, and otherwise "".

    Reports are missing for a short time after the manager starts.
    """
    total = dump.read(group_count)
    return f"the manager has reports for only {len(states)} of {total} placement groups" if len(states) < total else ""


@parser
def group_count(osd_dump: str) -> int:
    """Return the total number of placement groups in the output of `ceph osd dump`."""
    return sum(pool["pg_num"] for pool in json.loads(osd_dump)["pools"])


@parser
def host_flags(osd_dump: str) -> dict[str, tuple[str, ...]]:
    """Return the OSD flags that are set for each host in the output of `ceph osd dump`."""
    return {name: tuple(flags) for name, flags in json.loads(osd_dump)["crush_node_flags"].items()}


@parser
def up_osds(osd_dump: str) -> frozenset[int]:
    """Return the OSDs that are up in the output of `ceph osd dump`."""
    return frozenset(osd["osd"] for osd in json.loads(osd_dump)["osds"] if osd["up"])


@parser
def acting(pg_dump: str) -> dict[str, tuple[str, frozenset[int]]]:
    """Return the state and the acting OSDs of each placement group in the output of `ceph pg dump pgs_brief`."""
    return {group["pgid"]: (group["state"], frozenset(group["acting"])) for group in json.loads(pg_dump)["pg_stats"]}
