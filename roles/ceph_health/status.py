"""Ceph's health and capacity, where its copies are, and flags that were left set."""

import asyncio
import json
from dataclasses import replace

from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import Condition, Part, PlacementGroup, State, Status, answer_or_error, split, why
from meshctl.errors import HostError
from meshctl.host.base import Host
from meshctl.services.ceph import ask, mon_socket
from meshctl.services.parsing import parser
from meshctl.topology import Node, Topology

from .diagnosis import FLAG_LEFT, FULL_OSD, PAUSED, STALLED, STRAY, diagnose, paused, problems, stalled
from .look import Look, look
from .osds_down import DEAD_DISK, FAILING_DISK, OSD_DOWN_CHECKS, STOPPED_OSD, down_osds, failing


async def condition(cluster: Cluster) -> Condition:
    """The cluster's data and the disks, asked at the same time: a disk that hangs holds up nobody else's answer."""
    found, ailing = await asyncio.gather(_data(cluster), failing(cluster))
    return replace(found, findings=(*found.findings, *ailing))


async def _data(cluster: Cluster) -> Condition:
    """Only a host whose own monitor is in quorum is asked: all others would be silent for long."""
    quorums, _ = split(await cluster.each(lambda node, host: answer_or_error(_has_quorum(node, host))))
    inside = [name for name, has in quorums.items() if has]
    if not inside:
        detail = "no reachable monitor has a quorum"
        return Condition(State.BROKEN, detail, unknown=detail)
    answer = await answer_or_error(look(cluster.hosts[inside[0]], cluster.topology.nodes))
    if isinstance(answer, HostError):
        return Condition(State.BROKEN, f"{inside[0]}: {why(answer)}", unknown=why(answer))
    found, dead = judge(cluster.topology, answer), await down_osds(cluster, answer)
    if dead:
        found = replace(found, problems=tuple(one for one in found.problems if one.seen not in OSD_DOWN_CHECKS))
    return replace(found, findings=(*found.findings, *dead))


async def _has_quorum(node: Node, host: Host) -> bool:
    (answer,) = await ask(host, {"prefix": "mon_status", "to": mon_socket(node.name)}, ok=None)
    return answer.status == 0 and answer.read(has_quorum)


@parser
def has_quorum(mon_status: str) -> bool:
    """Whether a monitor is in a quorum, from its `mon_status`."""
    return bool(json.loads(mon_status)["quorum"])


def _only_scrub_errors(look: Look) -> bool:
    """One bad copy is an error for Ceph, but the other copies serve."""
    return look.status.standing.keys() == {"OSD_SCRUB_ERRORS", "PG_DAMAGED"}


def judge(topology: Topology, look: Look) -> Condition:
    """What the answers mean. It is broken when some data can't be written or read."""
    stuck = [state for state in look.status.pgs if not state.startswith("active")]
    broken = (
        bool(stuck or stalled(look) or paused(look))
        or "POOL_FULL" in look.status.checks
        or (look.status.health == "HEALTH_ERR" and not _only_scrub_errors(look))
        or (topology.osd_count and not look.status.pg_count)
    )
    hosts = {node.name for node in topology.nodes}
    carries = {look.manager: ("Ceph's active manager",)} if look.manager in hosts else {}
    return Condition(
        State.BROKEN if broken else State.HEALTHY if not look.status.standing else State.DEGRADED,
        _detail(look),
        nodes={name: _part(name, look) for name in sorted(hosts)},
        findings=tuple(diagnose(look)),
        placement=placement(look),
        carries=carries,
        unknown=_unknown(look),
        problems=tuple(problems(look)),
    )


def _unknown(look: Look) -> str:
    """Why the copies' places are unknown: a manager that has just started has no placement groups yet."""
    if look.groups is None:
        return "no manager says where the copies are"
    known, there = len(look.groups), look.osds.group_count
    return f"the manager has reported {known} of {there} placement groups" if known < there else ""


def _detail(look: Look) -> str:
    size = f"{look.used / 2**30:.1f} of {look.total / 2**30:.1f} GiB used"
    count = f"{len(look.osds.up)} of {len(look.osds.hosts)} OSDs up"
    unclean = f"; {look.status.unclean}" if look.status.unclean else ""
    checks = f": {'; '.join(look.status.checks.values())}" if look.status.checks else ""
    return f"{look.status.health}{checks}; {count}, {size}{unclean}"


def _part(name: str, look: Look) -> Part:
    own = {osd for osd, host in look.osds.hosts.items() if host == name}
    down, out = sorted(own - look.osds.up), sorted(own & look.osds.up - look.osds.inside)
    faults = [f"osd.{osd} down" for osd in down] + [f"osd.{osd} out" for osd in out]
    active = "active mgr" if name == look.manager else ""
    return Part(State.DEGRADED, ", ".join(faults)) if faults else Part(State.HEALTHY, active)


def placement(look: Look) -> tuple[PlacementGroup, ...]:
    """Every placement group's copies by host; those of OSDs that are down don't count, whatever the manager says.

    Nor does an empty place, which has CRUSH_ITEM_NONE (2147483647) as its number.
    """
    return tuple(
        PlacementGroup(
            group.id,
            tuple(look.osds.hosts.get(osd, f"osd.{osd}") for osd in group.acting if osd in look.osds.up),
            look.osds.min_sizes.get(int(group.id.split(".")[0]), 1),
            behind="recover" in group.state or ("degraded" in group.state and "undersized" not in group.state),
        )
        for group in look.groups or ()
    )


STATUS = Status(
    condition=condition,
    known_issues=(FLAG_LEFT, PAUSED, FULL_OSD, STALLED, STRAY, DEAD_DISK, FAILING_DISK, STOPPED_OSD),
)
