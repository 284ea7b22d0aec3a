"""Ask all layers for their condition at once. Changes nothing, takes no lock, and has a deadline."""

import asyncio
import time
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace

from meshctl.condition.hosts import AbsentHost, ImpatientHost
from meshctl.condition.margin import Facts, stakes
from meshctl.contract.activity import Activity, Fact
from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import (
    TOO_SLOW,
    Condition,
    Finding,
    KnownIssue,
    State,
    Status,
    answer_or_error,
    host_parts,
    why,
    worst,
)
from meshctl.contract.role import Role, Scope, problem_of
from meshctl.contract.trust import Entrance
from meshctl.engine.abilities import offered
from meshctl.engine.discovery import discover, roots
from meshctl.errors import HostError, MeshctlError
from meshctl.host.clusterlock import Shown
from meshctl.host.clusterlock import look as look_at_lock
from meshctl.host.views import RememberingHost
from meshctl.topology import Topology

Ability = Callable[[Cluster], Awaitable[Condition | None]]

PATIENCE = 5.0
"""Seconds for all answers together; only a daemon that hangs takes more than one."""

UNKNOWN = "unknown"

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
"""From the cables upwards; layers that aren't in it come last."""


@dataclass(frozen=True, slots=True)
class Examination:
    """What was found."""

    topology: Topology
    conditions: Mapping[str, Condition]
    """By layer, from the cables upwards."""
    unreachable: Mapping[str, HostError] = field(default_factory=dict)
    locks: Mapping[str, Shown] = field(default_factory=dict)
    """By host: the living run that has it."""
    seconds: float = 0.0
    activity: tuple[Fact, ...] = ()
    """What goes on, where that was asked for."""
    unread: Mapping[str, str] = field(default_factory=dict)
    """What of it nobody told, and why."""

    @property
    def state(self) -> State:
        """The worst of all layers; a host that can't be reached degrades the cluster."""
        away = State.DEGRADED if self.unreachable else State.HEALTHY
        return worst(away, *(condition.state for condition in self.conditions.values()), *self._found())

    @property
    def headline(self) -> str:
        """The cluster's name and its verdict."""
        subject = "the state of " if self.verdict() == UNKNOWN else ""
        return f"{subject}{self.topology.cluster} is {self.verdict()}"

    @property
    def timed_out(self) -> tuple[str, ...]:
        """The layers that count as broken only because answers came too late."""
        return tuple(layer for layer, one in self.conditions.items() if _timed_out(one))

    def verdict(self, layer: str | None = None) -> str:
        """Return the word for the state of a layer or of the cluster: "unknown" where no answer shows it is broken."""
        if layer is not None:
            return UNKNOWN if layer in self.timed_out else self.conditions[layer].state
        verdicts = {self.verdict(name) for name in self.conditions}
        return UNKNOWN if UNKNOWN in verdicts and State.BROKEN not in verdicts else self.state

    def _found(self) -> list[State]:
        return [State.DEGRADED for _ in self.findings]

    @property
    def findings(self) -> tuple[Finding, ...]:
        """Known issues. What a run sets on purpose is none while a run is active."""
        found = (finding for condition in self.conditions.values() for finding in condition.findings)
        return tuple(finding for finding in found if not (finding.advisory or (finding.leftover and self.locks)))

    @property
    def advisories(self) -> tuple[Finding, ...]:
        """Known issues with which the cluster is healthy."""
        return tuple(one for condition in self.conditions.values() for one in condition.findings if one.advisory)

    @property
    def underway(self) -> tuple[Finding, ...]:
        """What an active run has set, and undoes at its end."""
        found = (finding for condition in self.conditions.values() for finding in condition.findings)
        return tuple(finding for finding in found if finding.leftover and self.locks)

    @property
    def entrance(self) -> Entrance | None:
        """Where clients are answered; None where nothing says."""
        return next((one.entrance for one in self.conditions.values() if one.entrance), None)

    @property
    def facts(self) -> Facts:
        """What the failure margin depends on."""
        up = [node.name for node in self.topology.nodes if node.name not in self.unreachable]
        return stakes(self.topology, up, self.conditions)


def _timed_out(condition: Condition) -> bool:
    reasons = {part.detail for part in condition.nodes.values() if part.state is State.BROKEN}
    return condition.state is State.BROKEN and (reasons or {condition.unknown}) == {TOO_SLOW}


async def examine(
    cluster: Cluster,
    unreachable: Mapping[str, HostError] | None = None,
    *,
    patience: float = PATIENCE,
    activity: bool = False,
) -> Examination:
    """Ask all hosts and layers; `cluster.hosts` may lack those that are unreachable.

    Each question is asked once, all of a host's questions travel together, and a host that has not answered after
    `patience` seconds is silent. Raises nothing that a host or daemon does.
    """
    began, away = time.monotonic(), dict(unreachable or {})
    asked = {
        node.name: ImpatientHost(cluster.hosts[node.name], began + patience)
        for node in cluster.topology.nodes
        if node.name not in away
    }
    absent = {name: AbsentHost(name, error) for name, error in away.items()}
    hosts = {node.name: RememberingHost({**asked, **absent}[node.name]) for node in cluster.topology.nodes}
    view = replace(cluster, hosts=hosts)
    try:
        locks, found, (facts, unread) = await asyncio.gather(
            view.each(lambda _node, host: answer_or_error(look_at_lock(host))),
            _conditions(view),
            _going_on(view, activities() if activity else ()),
        )
    finally:
        await asyncio.gather(*(host.close() for host in hosts.values()))
    away |= {name: host.lost for name, host in asked.items() if host.lost}
    held = {name: lock for name, lock in locks.items() if isinstance(lock, Shown)}
    return Examination(cluster.topology, found, away, held, time.monotonic() - began, facts, unread)


async def _conditions(cluster: Cluster) -> dict[str, Condition]:
    layers = abilities()
    conditions = await asyncio.gather(*(_ask(ability, cluster) for ability in layers.values()))
    found = {layer: one for layer, one in zip(layers, conditions, strict=True) if one}
    judged = {name for name, status in _statuses() if not status.with_gate}
    return found | await complaints(cluster, found, [role for name, role in discover().items() if name not in judged])


async def _going_on(cluster: Cluster, asked: Sequence[Activity]) -> tuple[tuple[Fact, ...], dict[str, str]]:
    told = await asyncio.gather(*(answer_or_error(one.look(cluster)) for one in asked))
    unread = {one.subject: why(said) for one, said in zip(asked, told, strict=True) if isinstance(said, HostError)}
    return tuple(fact for said in told if not isinstance(said, HostError) for fact in said), unread


async def complaints(
    cluster: Cluster, found: Mapping[str, Condition], silent: Sequence[type[Role]]
) -> dict[str, Condition]:
    """What the gates find of layers without a `Status`, by layer.

    Asked after the others, which report most of it, and not where a layer below is unhealthy: that is the cause then.
    """
    ill = {layer for layer, one in found.items() if one.state is not State.HEALTHY}
    asked = [role for role in silent if role.name in roots(ill | {role.name}, discover())]
    gates = dict(await asyncio.gather(*(complaint(role(cluster.topology), cluster) for role in asked)))
    sick = {name: one for name, one in gates.items() if one}
    return {name: one for name, one in sick.items() if name in roots(sick.keys(), discover())}


async def _ask(ability: Ability, cluster: Cluster) -> Condition | None:
    answer = await answer_or_error(ability(cluster))
    if isinstance(answer, HostError):
        detail = TOO_SLOW if why(answer) == TOO_SLOW else str(answer)
        return Condition(State.BROKEN, detail, unknown=why(answer), problems=(problem_of(answer, answer.host),))
    return answer


async def complaint(role: Role, cluster: Cluster) -> tuple[str, Condition | None]:
    """What the gate of a layer without a `Status` finds; None when it passes, or can't tell."""
    try:
        problems = [problem for problem in await role.verify(cluster) if not problem.unproven]
    except MeshctlError:  # the layers below report what doesn't answer
        return role.name, None
    if not problems:
        return role.name, None
    hosts = [node.name for node in cluster.topology.nodes if role.scope is not Scope.CLUSTER]
    more = f" (and {len(problems) - 1} more)" if len(problems) > 1 else ""
    parts = {name: part for name, part in host_parts(hosts, problems, {}).items() if part.detail}
    return role.name, Condition(State.DEGRADED, f"{problems[0].what}{more}", parts, problems=tuple(problems))


def abilities() -> dict[str, Ability]:
    """The roles with a `Status`, by name, from the cables upwards."""
    return {name: status.condition for name, status in _statuses()}


def activities() -> list[Activity]:
    """What roles have to show beside their condition."""
    return [one for name in discover() if (one := offered(name, Activity))]


def known_issues() -> dict[str, KnownIssue]:
    """Every issue that some role knows, by name."""
    return {issue.name: issue for _, status in _statuses() for issue in status.known_issues}


def _statuses() -> list[tuple[str, Status]]:
    found = [(name, status) for name in discover() if (status := offered(name, Status))]
    return sorted(found, key=lambda item: (ORDER.index(item[0]) if item[0] in ORDER else len(ORDER), item[0]))
