"""Collect the evidence from the hosts, and build the timeline from it."""

import asyncio
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime

from meshctl.condition.hosts import with_deadline
from meshctl.contract.activity import RECENT, answers
from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import answer_or_error
from meshctl.errors import HostError
from meshctl.host.base import Host
from meshctl.roles.handover import history
from meshctl.roles.incus.activity import list_instances
from meshctl.services.parsing import parse_output
from meshctl.topology import Node, Topology

from . import actions, cables, hosts
from .causes import link_causes
from .events import Event, pair_recoveries
from .incidents import group_incidents
from .logs import HostLog, fetch_logs
from .messages import instance_name, match_records, monitor_events, rule_events
from .model import Timeline
from .rules import PATTERNS

LOOK_BACK = 3600
"""The number of seconds before the requested period in which causes are sought."""
LIMIT = 500
"""The maximum number of similar messages that are read from one host."""
_DAEMON_TIMEOUT = 10
"""The timeout in seconds for Ceph and Incus, which do not answer without a quorum."""


@dataclass(frozen=True, slots=True)
class Evidence:
    """The hosts' logs, the history of runs, and each instance's current host. None means that no daemon answered."""

    logs: Mapping[str, HostLog]
    runs: Sequence[history.Run] | None = ()
    locations: Mapping[str, str] | None = None


async def fetch_timeline(
    cluster: Cluster, unreachable: Mapping[str, HostError], seconds: float, since: datetime | None
) -> Timeline:
    """Query the hosts for at most `seconds`, and return the timeline. Missing answers become notes in it."""
    now = datetime.now(UTC)
    since = since or now - RECENT
    daemons = with_deadline(cluster, unreachable, min(seconds, cluster.topology.timeouts.stretched(_DAEMON_TIMEOUT)))
    logs, runs, instances = await asyncio.gather(
        fetch_logs(with_deadline(cluster, unreachable, seconds), since.timestamp() - LOOK_BACK, PATTERNS, LIMIT),
        answer_or_error(answers(daemons, _read_runs)),
        answer_or_error(list_instances(daemons)),
    )
    evidence = Evidence(
        logs,
        None if isinstance(runs, HostError) else runs[0],
        None if isinstance(instances, HostError) else {instance_name(i.project, i.name): i.host for i in instances},
    )
    return build_timeline(cluster.topology, evidence, since, now)


async def _read_runs(_node: Node, host: Host) -> Sequence[history.Run]:
    runs = await history.read_runs(host)
    for run in runs:
        parse_output(host.name, ("ceph", "config-key", "get", history.KEY), actions.started_at, run.at)
    return runs


def build_timeline(topology: Topology, evidence: Evidence, since: datetime, until: datetime) -> Timeline:
    """Return the incidents that have an entry at or after `since`."""
    readable = tuple(name for name, log in evidence.logs.items() if log.readable)
    events = pair_recoveries(_events(topology, evidence, readable))
    link_causes(events)
    return Timeline(
        cluster=topology.cluster,
        since=since,
        until=until,
        incidents=tuple(group_incidents(events, evidence.locations or {})),
        notes=tuple(_notes(evidence, since)),
        hosts_read=readable,
        instances=None if evidence.locations is None else tuple(sorted(evidence.locations)),
    ).starting_at(since)


def _events(topology: Topology, evidence: Evidence, readable: Sequence[str]) -> Iterator[Event]:
    messages = cables.without_final_losses(match_records(evidence.logs))
    outages = cables.find_outages(topology, messages)
    power = list(hosts.power_events(messages, outages))
    yield from actions.run_events(messages, evidence.runs or ())
    yield from power
    yield from hosts.isolation_events(topology, outages, power, readable)
    yield from (event for outage in outages for event in cables.outage_events(topology, outage))
    yield from cables.nic_events(topology, messages)
    yield from rule_events(topology, messages)
    yield from monitor_events(topology, messages)
    yield from actions.instance_events(messages)


def _notes(evidence: Evidence, since: datetime) -> Iterator[str]:
    for name, log in evidence.logs.items():
        yield from (f"{name}: {gap}." for gap in log.gaps)
        if log.offset:
            difference = f"{abs(log.offset):.1f} s {'ahead of' if log.offset > 0 else 'behind'}"
            yield f"The clock of {name} is {difference} this machine's. Its times were corrected."
        for record in (one for one in log.records if (one.source, one.message) == ("journal", "oldest entry")):
            if (oldest := datetime.fromtimestamp(record.at - log.offset, UTC)) > since:
                yield f"The journal of {name} has no entries before {oldest.astimezone():%Y-%m-%d %H:%M %Z}."
    if evidence.runs is None:
        yield "The history of runs could not be read from Ceph, so their results are missing."
