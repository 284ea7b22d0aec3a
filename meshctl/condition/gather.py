"""Concurrent health checks of all roles. The checks are read-only and take no lock."""

import asyncio
import math
import time
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace

from meshctl.condition.causes import add_causes
from meshctl.condition.hosts import AbsentHost, ImpatientHost, with_deadline
from meshctl.condition.late_replies import LATE_HOST, hosts_to_blame, late_host_findings
from meshctl.condition.management import management_condition
from meshctl.condition.margin import Facts, collect_facts
from meshctl.condition.role_checks import Ability, check_roles
from meshctl.condition.safeguards import SAFEGUARD_ISSUES, safeguards_condition
from meshctl.contract.activity import Activity, Fact
from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import (
    Condition,
    Finding,
    KnownIssue,
    State,
    Status,
    answer_or_error,
    is_late,
    is_majority,
    why,
    worst,
)
from meshctl.contract.layers import LAYERS, layer_of
from meshctl.contract.role import Role
from meshctl.contract.trust import Entrance
from meshctl.engine.abilities import offered
from meshctl.engine.discovery import discover
from meshctl.errors import HostError
from meshctl.host.clusterlock import Shown
from meshctl.host.clusterlock import look as look_at_lock
from meshctl.host.overload import overload
from meshctl.host.views import RememberingHost
from meshctl.topology import Topology

PATIENCE = 5.0
"""The timeout in seconds for all queries of one role together. Only a hung daemon takes more than a second."""

_QUERY_SHARE = 0.5
"""The share of the patience beyond the default that each query may take. If one hangs, the rest is for other hosts."""

_CAUSES_SHARE = 0.5
"""The share of the patience that the look at silent daemons may take, after all checks have ended."""

ORDER = (
    "links",
    "frr",
    "uplink",
    "time",
    "ovn",
    "gateway_watch",
    "ceph_mon",
    "ceph_health",
    "incus",
    "instances",
    "pki",
    "system",
)
"""The display order of the roles, starting with the cables. Unlisted roles come last."""


@dataclass(frozen=True, slots=True)
class Examination:
    """The result of checking the health of all hosts and roles."""

    topology: Topology
    conditions: Mapping[str, Condition]
    """The health report of each role, from the lowest role to the highest."""
    unreachable: Mapping[str, HostError] = field(default_factory=dict)
    locks: Mapping[str, Shown] = field(default_factory=dict)
    """The locks that active runs hold, keyed by host name."""
    seconds: float = 0.0
    activity: tuple[Fact, ...] = ()
    """The cluster's traffic, instances and events, if they were requested."""
    unread: Mapping[str, str] = field(default_factory=dict)
    """The kinds of activity data that could not be read, each with the reason."""
    overload: str = ""
    """The sentences that name the overloaded hosts, or ""."""
    patience: float = PATIENCE
    """The seconds for which the caller was willing to wait."""

    @property
    def late_findings(self) -> tuple[Finding, ...]:
        """One finding for each host that answered late without a known cause."""
        source = str(self.topology.source)
        return tuple(late_host_findings(source, self.conditions, self.unreachable, self.overload, self.patience))

    @property
    def down(self) -> dict[str, HostError]:
        """The unreachable hosts, except those whose login was only too slow."""
        return {name: error for name, error in self.unreachable.items() if not is_late(error)}

    @property
    def busy_hosts(self) -> frozenset[str]:
        """The hosts that were late in more than one layer, for which no single daemon is to blame."""
        late = [(host, layer_of(role)) for role, one in self.conditions.items() for host in hosts_to_blame(one)]
        layers = Counter(host for host, layer in set(late) if layer in LAYERS)
        return frozenset(host for host, count in layers.items() if count > 1)

    @property
    def state(self) -> State:
        """The worst state of all roles. An unreachable host or a known issue makes the cluster at least degraded."""
        away = State.DEGRADED if self.unreachable else State.HEALTHY
        return worst(away, *(condition.state for condition in self.conditions.values()), *self._found())

    @property
    def has_majority(self) -> bool:
        """Whether a majority of the voters was reached."""
        voters = [node.name for node in self.topology.voters]
        return is_majority(set(voters) - self.unreachable.keys(), voters)

    @property
    def headline(self) -> str:
        """A sentence with the cluster's name and its overall state."""
        subject = "the state of " if self.state is State.UNKNOWN else ""
        return f"{subject}{self.topology.cluster} is {self.state}"

    @property
    def effect(self) -> str:
        """What the instances suffer, or ""."""
        return ", and ".join(one.effect for one in self.conditions.values() if one.effect)

    @property
    def timed_out(self) -> tuple[str, ...]:
        """The roles whose state is unknown."""
        return tuple(role for role, one in self.conditions.items() if one.state is State.UNKNOWN)

    def _found(self) -> list[State]:
        return [State.DEGRADED for _ in self.findings]

    @property
    def findings(self) -> tuple[Finding, ...]:
        """The detected known issues, excluding advisories and the temporary settings of an active run."""
        found = (finding for condition in self.conditions.values() for finding in condition.findings)
        faults = (finding for finding in found if not (finding.advisory or (finding.leftover and self.locks)))
        return (*sorted(faults, key=lambda finding: not finding.root_cause), *self.late_findings)

    @property
    def advisories(self) -> tuple[Finding, ...]:
        """The detected issues that are only informational and do not affect the cluster's health."""
        return tuple(one for condition in self.conditions.values() for one in condition.findings if one.advisory)

    @property
    def underway(self) -> tuple[Finding, ...]:
        """The detected issues that are only temporary settings, which an active run will undo when it finishes."""
        found = (finding for condition in self.conditions.values() for finding in condition.findings)
        return tuple(finding for finding in found if finding.leftover and self.locks)

    @property
    def entrance(self) -> Entrance | None:
        """The endpoints to which remote clients connect, or None if no role reports them."""
        return next((one.entrance for one in self.conditions.values() if one.entrance), None)

    @property
    def facts(self) -> Facts:
        """The data from which the cluster's fault tolerance is calculated."""
        up = [node.name for node in self.topology.nodes if node.name not in self.unreachable]
        return collect_facts(self.topology, up, self.conditions)


async def examine(
    cluster: Cluster,
    unreachable: Mapping[str, HostError] | None = None,
    *,
    patience: float = PATIENCE,
    activity: bool = False,
) -> Examination:
    """Check the health of all hosts and roles. `cluster.hosts` may omit unreachable hosts.

    Queries are deduplicated and batched for each host, and each role has `patience` seconds. The timeouts of single
    queries grow with it. Failures of hosts or daemons are reported in the result and never raised.
    """
    began, away = time.monotonic(), dict(unreachable or {})
    asked = {
        node.name: ImpatientHost(cluster.hosts[node.name], math.inf)
        for node in cluster.topology.nodes
        if node.name not in away
    }
    absent = {name: AbsentHost(name, error) for name, error in away.items()}
    hosts = {node.name: RememberingHost({**asked, **absent}[node.name]) for node in cluster.topology.nodes}
    for host in hosts.values():
        host.shortest_wait = _QUERY_SHARE * max(0, patience - cluster.topology.timeouts.stretched(PATIENCE))
    cached = replace(cluster, hosts=hosts)
    view = with_deadline(cached, {}, patience)
    try:
        slow, locks, found, (facts, unread) = await asyncio.gather(
            overload(view.hosts),
            view.each(lambda _node, host: answer_or_error(look_at_lock(host))),
            check_roles(cached, abilities(), _gated_roles(), patience),
            _read_activity(view, activities() if activity else ()),
        )
        found = await add_causes(with_deadline(cached, {}, _CAUSES_SHARE * patience), found)
    finally:
        await asyncio.gather(*(host.close() for host in hosts.values()))
    found = management_condition(cluster) | found | safeguards_condition(cluster.topology, found)
    away |= {name: host.lost for name, host in asked.items() if host.lost}
    held = {name: lock for name, lock in locks.items() if isinstance(lock, Shown)}
    return Examination(cluster.topology, found, away, held, time.monotonic() - began, facts, unread, slow, patience)


def _gated_roles() -> list[type[Role]]:
    judged = {name for name, status in _statuses() if not status.with_gate}
    return [role for name, role in discover().items() if name not in judged]


async def _read_activity(cluster: Cluster, asked: Sequence[Activity]) -> tuple[tuple[Fact, ...], dict[str, str]]:
    results = await asyncio.gather(*(answer_or_error(activity.look(cluster)) for activity in asked))
    unread = {
        activity.subject: why(result)
        for activity, result in zip(asked, results, strict=True)
        if isinstance(result, HostError)
    }
    return tuple(fact for result in results if not isinstance(result, HostError) for fact in result), unread


def abilities() -> dict[str, Ability]:
    """Return the status function of each role that has one, keyed by role name, lowest role first."""
    return {name: status.condition for name, status in _statuses()}


def activities() -> list[Activity]:
    """Return the `Activity` object of each role that reports traffic, instances or events."""
    return [one for name in discover() if (one := offered(name, Activity))]


def known_issues() -> dict[str, KnownIssue]:
    """Return the known issues of all roles, of the safeguards and of late replies, keyed by name."""
    of_roles = (issue for _, status in _statuses() for issue in status.known_issues)
    return {issue.name: issue for issue in (*of_roles, *SAFEGUARD_ISSUES, LATE_HOST)}


def _statuses() -> list[tuple[str, Status]]:
    found = [(name, status) for name in discover() if (status := offered(name, Status))]
    return sorted(found, key=lambda item: (ORDER.index(item[0]) if item[0] in ORDER else len(ORDER), item[0]))
