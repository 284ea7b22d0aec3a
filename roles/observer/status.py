"""Report what the instances get, from the records of the hosts' observers."""

from collections.abc import Iterator, Mapping

from meshctl.agent.observer import daemons, networks, osds, system_disk, uplink, writes
from meshctl.agent.observer.record import ObserverRecord
from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import LATE, TOO_SLOW, Condition, Part, State, Status, answer_or_error, split
from meshctl.services.observations import Observation, read_observation
from meshctl.topology import Topology

from . import guest_disks, issues
from .role import gaps


async def condition(cluster: Cluster) -> Condition | None:
    """Return None if no host that answers has an observer."""
    topology = cluster.topology
    seen, _ = split(await cluster.each(lambda _node, host: answer_or_error(read_observation(topology, host))))
    return derive_condition(topology, seen) if any(one.installed for one in seen.values()) else None


def derive_condition(topology: Topology, seen: Mapping[str, Observation]) -> Condition:
    """Call the role broken if instances cannot write or be reached, and unknown if a record is old."""
    records = {name: one.record for name, one in seen.items() if one.record}
    findings, problems = issues.findings(topology, seen), tuple(gaps(seen))
    old = {one.host: LATE for one in findings if one.issue == issues.SILENT}
    effect, faulty = ", and ".join(_effects(records)), {one.host for one in findings} | {one.host for one in problems}
    return Condition(
        State.BROKEN if effect else State.UNKNOWN if old else State.DEGRADED if faulty else State.HEALTHY,
        effect or (TOO_SLOW if old else "; ".join([*_write_time(records), *(one.what for one in problems[:1])])),
        {name: Part(State.DEGRADED if name in faulty else State.HEALTHY) for name in records} | old,
        findings=(*findings, *issues.notes(records), *guest_disks.notes(topology, records)),
        problems=problems,
        effect=effect,
        unreliable=dict(_unreliable_hosts(records)),
        unknown="writes to Ceph fail" if _without_writes(records) and not _with(records, osds.STALLING) else "",
    )


def _with(records: Mapping[str, ObserverRecord], issue: str) -> list[str]:
    return [name for name, record in records.items() if record.has(issue)]


def _without_writes(records: Mapping[str, ObserverRecord]) -> list[str]:
    """Return the hosts whose instances cannot write. An empty host may merely be fenced, if the others can write."""
    others_write = any("write_seconds" in one.figures for one in records.values())
    stalled = _with(records, writes.STALLED)
    return [name for name in stalled if not others_write or records[name].figures.get("instances") != []]


def _effects(records: Mapping[str, ObserverRecord]) -> Iterator[str]:
    if hosts := _without_writes(records):
        yield f"instances on {', '.join(hosts)} cannot write"
    for name, record in records.items():
        dead = {one.part for one in record.faults if one.issue == daemons.FAILED or one.part == "ovs-vswitchd"}
        if dead & {"ovs-vswitchd", "ovsdb-server"} and record.figures.get("instances") != []:
            yield f"instances on {name} may be cut off"
    if _with(records, uplink.ROUTER_SILENT):
        yield "instances cannot reach the router"
    if _with(records, networks.INCOMPLETE) or _with(records, networks.CONFLICT):
        yield "some instances cannot be reached from outside"


def _write_time(records: Mapping[str, ObserverRecord]) -> Iterator[str]:
    if seconds := [one.figures["write_seconds"] for one in records.values() if "write_seconds" in one.figures]:
        yield f"a synced write takes {1000 * max(seconds):.0f} ms"


def _unreliable_hosts(records: Mapping[str, ObserverRecord]) -> Iterator[tuple[str, str]]:
    for name, record in records.items():
        yield from ((name, one.part) for one in record.faults if one.issue in {osds.STALLING, system_disk.FAILED})


STATUS = Status(condition=condition, known_issues=(*issues.KNOWN, guest_disks.DISK_FULL))
