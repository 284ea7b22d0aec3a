"""Conversion of health check results into metrics in the Prometheus text format."""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from datetime import datetime

from meshctl.condition.gather import Examination
from meshctl.condition.prognosis import prognosis
from meshctl.contract.activity import Instance, Traffic
from meshctl.contract.condition import State

HELP = {
    "meshctl_state": "State of the cluster: 0 healthy, 1 degraded, 2 broken or unknown.",
    "meshctl_layer_state": "State of a role: 0 healthy, 1 degraded, 2 broken or unknown.",
    "meshctl_issue": "1 for each known issue that meshctl doctor finds. The 'fix' label says what to do.",
    "meshctl_margin_hosts": "Largest N for which any N hosts can currently fail without an outage.",
    "meshctl_host_up": "1 if the host is reachable over SSH.",
    "meshctl_host_may_fail": "1 if the cluster would keep working without this host.",
    "meshctl_cable_up": "1 if the cable carries packets; absent if neither end responds.",
    "meshctl_quorum_voters_up": "Number of voters that participate in a quorum.",
    "meshctl_quorum_voters_needed": "Number of voters that a quorum needs for a majority.",
    "meshctl_instances": "Instances by host, project and state.",
    "meshctl_nic_sent_bytes_total": "Bytes sent by a mesh NIC.",
    "meshctl_run_active": "1 while a run of meshctl holds the lock, as during a rolling reboot.",
    "meshctl_look_timestamp_seconds": "Unix time at which these metrics were collected.",
}

_LEVELS = {State.HEALTHY: 0, State.DEGRADED: 1, State.UNKNOWN: 2, State.BROKEN: 2}
_ESCAPED = str.maketrans({"\\": r"\\", '"': r"\"", "\n": r"\n"})


@dataclass(frozen=True, slots=True)
class Sample:
    """One labelled value of a metric that is listed in `HELP`."""

    name: str
    value: int
    labels: Mapping[str, str] = field(default_factory=dict)


def samples(found: Examination, now: datetime) -> list[Sample]:
    """Return all metric samples, each with a `cluster` label. Unknown values are omitted, not reported as 0."""
    when = Sample("meshctl_look_timestamp_seconds", int(now.timestamp()))
    every = (*_health(found), *_margin(found), *_activity(found), when)
    return [Sample(one.name, int(one.value), {"cluster": found.topology.cluster, **one.labels}) for one in every]


def _health(found: Examination) -> Iterator[Sample]:
    yield Sample("meshctl_state", _LEVELS[found.state])
    for name, report in found.conditions.items():
        yield Sample("meshctl_layer_state", _LEVELS[report.state], {"layer": name})
    # Omit the evidence. Its numbers change with every check, and each change would create a new time series.
    for issue, host, fix in dict.fromkeys((one.issue, one.host, one.fix) for one in found.findings):
        yield Sample("meshctl_issue", 1, {"issue": issue, "host": host, "fix": fix})
    yield Sample("meshctl_run_active", bool(found.locks))


def _margin(found: Examination) -> Iterator[Sample]:
    facts, expected = found.facts, prognosis(found)
    if expected.is_known:
        yield Sample("meshctl_margin_hosts", expected.hosts)
        for name, reasons in expected.nodes.items():
            yield Sample("meshctl_host_may_fail", not reasons, {"host": name})
    for node in found.topology.nodes:
        yield Sample("meshctl_host_up", node.name in facts.up, {"host": node.name})
    seen = {one.host for one in found.activity if isinstance(one, Traffic)}
    for index, cable in enumerate(found.topology.cables):
        if index in facts.dead_cables or seen & {cable.a.node, cable.b.node}:
            yield Sample("meshctl_cable_up", index not in facts.dead_cables, {"cable": str(cable)})
    for quorum in () if facts.late else facts.quorums:
        yield Sample("meshctl_quorum_voters_up", len(quorum.alive & quorum.voters), {"quorum": quorum.name})
        yield Sample("meshctl_quorum_voters_needed", quorum.needed, {"quorum": quorum.name})


def _activity(found: Examination) -> Iterator[Sample]:
    counted = Counter((one.host, one.project, one.state) for one in found.activity if isinstance(one, Instance))
    for (host, project, state), count in sorted(counted.items()):
        yield Sample("meshctl_instances", count, {"host": host, "project": project, "state": state})
    for one in found.activity:
        if isinstance(one, Traffic):
            yield Sample("meshctl_nic_sent_bytes_total", one.total, {"host": one.host, "nic": one.nic})


def text(found: Iterable[Sample]) -> str:
    """Render the samples in Prometheus exposition format 0.0.4, grouped by metric."""
    lines = {
        name: [f"# HELP {name} {description}", f"# TYPE {name} {'counter' if name.endswith('_total') else 'gauge'}"]
        for name, description in HELP.items()
    }
    for sample in found:
        labels = ",".join(f'{key}="{value.translate(_ESCAPED)}"' for key, value in sample.labels.items())
        lines[sample.name].append(f"{sample.name}{{{labels}}} {sample.value}")
    return "".join(f"{line}\n" for metric in lines.values() for line in metric)
