"""Report Ceph's health, capacity, data placement and leftover flags for `status` and `doctor`."""

import asyncio
import json
from dataclasses import replace

from meshctl.contract.alert import Alert
from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import (
    ELECTION,
    LATE,
    Condition,
    Part,
    PlacementGroup,
    State,
    Status,
    answer_or_error,
    is_late,
    is_majority,
    late_hosts,
    no_answer,
    split,
    why,
)
from meshctl.errors import HostError
from meshctl.host.base import Host
from meshctl.services.ceph import ask_monitor
from meshctl.services.disks.smart import SMART_ISSUES
from meshctl.services.parsing import parser
from meshctl.topology import Node, Topology

from .checks import OLD_DAEMON_KEYS
from .diagnosis import FLAG_LEFT, PAUSED, STALLED, STRAY, diagnose, pause_flags, problems, stalled_groups
from .kernel_clients import BLOCKED_CLIENT, blocked_clients
from .osds_down import DEAD_DISK, OSD_DOWN_CHECKS, STOPPED_OSD, down_alerts, down_osds, smart_warnings
from .slow_disk import SLOW_DISK
from .space import FULL_OSD, lacks_space, read_growth
from .state import CephState, read_state

_SILENT = (Alert("ceph-silent"),)
_IN_QUORUM = "in quorum"
_PASSING = frozenset({"peering", "activating"})
"""The states through which a placement group passes when an OSD starts. Ceph warns if one of them lasts."""


async def condition(cluster: Cluster) -> Condition:
    """Return the status of Ceph and its disks.

    The queries run in parallel, so that a hung disk does not delay the other queries.
    """
    found, disk_findings = await asyncio.gather(_data_condition(cluster), smart_warnings(cluster))
    return replace(found, findings=(*found.findings, *disk_findings))


async def _data_condition(cluster: Cluster) -> Condition:
    """Return the status of the data stored in Ceph.

    The query is sent to a host whose monitor is in quorum. On any other host, the query would hang for a long time.
    """
    quorums, silent = split(await cluster.each(lambda node, host: answer_or_error(_monitor_state(node, host))))
    in_quorum = [name for name, state in quorums.items() if state == _IN_QUORUM]
    voters = [node.name for node in cluster.topology.voters]
    if not quorums or (not in_quorum and is_majority(late_hosts(silent), voters)):
        return replace(no_answer(silent), alerts=_SILENT)
    if not in_quorum and "electing" in quorums.values():
        return Condition(State.UNKNOWN, ELECTION, unknown=ELECTION, alerts=_SILENT)
    if not in_quorum:
        detail = "no reachable monitor has a quorum"
        return Condition(State.BROKEN, detail, unknown=detail, alerts=_SILENT)
    answer = await answer_or_error(read_state(cluster.hosts[in_quorum[0]], cluster.topology.nodes))
    if isinstance(answer, HostError) and is_late(answer):
        return no_answer({in_quorum[0]: LATE})
    if isinstance(answer, HostError):
        return Condition(State.BROKEN, f"{in_quorum[0]}: {why(answer)}", unknown=why(answer))
    if lacks_space(answer):
        answer = replace(answer, growth=await read_growth(cluster))
    found = condition_from_state(cluster.topology, answer)
    dead, blocked = await asyncio.gather(down_osds(cluster, answer), blocked_clients(cluster, answer.blocklist))
    if dead:
        found = replace(found, problems=tuple(one for one in found.problems if one.seen not in OSD_DOWN_CHECKS))
    return replace(found, findings=(*found.findings, *dead, *blocked))


async def _monitor_state(node: Node, host: Host) -> str:
    """Return `_IN_QUORUM`, another state such as "electing", or "" if the host runs no monitor."""
    answer = await ask_monitor(host, node.name)
    if answer.status != 0:
        return ""
    return _IN_QUORUM if answer.read(has_quorum) else answer.read(_stated_state)


@parser
def _stated_state(mon_status: str) -> str:
    return str(json.loads(mon_status)["state"])


@parser
def has_quorum(mon_status: str) -> bool:
    """Return whether a monitor is in a quorum, from its `mon_status`."""
    return bool(json.loads(mon_status)["quorum"])


def _only_scrub_errors(ceph: CephState) -> bool:
    """Return whether scrub errors are the only problem.

    Ceph reports one bad copy as HEALTH_ERR, although the other copies remain available.
    """
    return ceph.status.standing.keys() == {"OSD_SCRUB_ERRORS", "PG_DAMAGED"}


def _only_old_keys(ceph: CephState) -> bool:
    return bool(ceph.status.errors) and ceph.status.errors <= OLD_DAEMON_KEYS


def condition_from_state(topology: Topology, ceph: CephState) -> Condition:
    """Summarize Ceph's state for `meshctl status`. Ceph counts as broken if any data cannot be read or written."""
    stuck = [state for state in ceph.status.pgs if not state.startswith("active")]
    if "PG_AVAILABILITY" not in ceph.status.checks:
        stuck = [state for state in stuck if _PASSING.isdisjoint(state.split("+"))]
    broken = (
        bool(stuck or stalled_groups(ceph) or pause_flags(ceph))
        or "POOL_FULL" in ceph.status.checks
        or (ceph.status.health == "HEALTH_ERR" and not _only_scrub_errors(ceph) and not _only_old_keys(ceph))
        or (topology.osd_count and not ceph.status.pg_count)
    )
    hosts = {node.name for node in topology.nodes}
    carries = {ceph.manager: ("Ceph's active manager",)} if ceph.manager in hosts else {}
    return Condition(
        State.BROKEN if broken else State.HEALTHY if not ceph.status.standing else State.DEGRADED,
        _detail(ceph),
        nodes={name: _part(name, ceph) for name in sorted(hosts)},
        findings=tuple(diagnose(ceph)),
        placement=placement(ceph),
        carries=carries,
        unknown=_why_placement_unknown(ceph),
        problems=tuple(problems(ceph)),
        alerts=tuple(down_alerts(ceph)),
    )


def _why_placement_unknown(ceph: CephState) -> str:
    """Return the reason why Ceph cannot report which OSDs hold the data, or "" if it can.

    For example, a manager that has just started has no information about placement groups yet.
    """
    if ceph.groups is None:
        return "no manager reports where the copies of the data are stored"
    known, total = len(ceph.groups), ceph.osds.group_count
    return f"the manager has reported {known} of {total} placement groups" if known < total else ""


def _detail(ceph: CephState) -> str:
    size = f"{ceph.used / 2**30:.1f} of {ceph.total / 2**30:.1f} GiB used"
    count = f"{len(ceph.osds.up)} of {len(ceph.osds.hosts)} OSDs up"
    unclean = f"; {ceph.status.unclean}" if ceph.status.unclean else ""
    checks = f": {'; '.join(ceph.status.checks.values())}" if ceph.status.checks else ""
    return f"{ceph.status.health}{checks}; {count}, {size}{unclean}"


def _part(name: str, ceph: CephState) -> Part:
    own = {osd for osd, host in ceph.osds.hosts.items() if host == name}
    down, out = sorted(own - ceph.osds.up), sorted(own & ceph.osds.up - ceph.osds.inside)
    faults = [f"osd.{osd} down" for osd in down] + [f"osd.{osd} out" for osd in out]
    active = "active mgr" if name == ceph.manager else ""
    return Part(State.DEGRADED, ", ".join(faults)) if faults else Part(State.HEALTHY, active)


def placement(ceph: CephState) -> tuple[PlacementGroup, ...]:
    """Return the hosts that hold the copies of each placement group.

    Copies on OSDs that are down are ignored, even if the manager lists them. So are empty slots in the acting set,
    which have the ID CRUSH_ITEM_NONE (2147483647).
    """
    return tuple(
        PlacementGroup(
            group.id,
            tuple(ceph.osds.hosts.get(osd, f"osd.{osd}") for osd in group.acting if osd in ceph.osds.up),
            ceph.osds.min_sizes.get(int(group.id.split(".")[0]), 1),
            behind="recover" in group.state or ("degraded" in group.state and "undersized" not in group.state),
        )
        for group in ceph.groups or ()
    )


STATUS = Status(
    condition=condition,
    known_issues=(
        *(FLAG_LEFT, PAUSED, FULL_OSD, STALLED, STRAY),
        *(DEAD_DISK, *SMART_ISSUES, SLOW_DISK, STOPPED_OSD, BLOCKED_CLIENT),
    ),
)
