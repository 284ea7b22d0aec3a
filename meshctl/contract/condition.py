"""The optional interface through which a role reports its health, even when much of the cluster is down.

A role that defines a `Status` appears in `meshctl status` and `meshctl doctor`. Unlike `Role.verify`, a status check
includes a failed query in its report instead of raising the error (see `answer_or_error`). Status checks never retry
and change nothing.
"""

import errno
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from typing import ClassVar, TypeVar

from meshctl.contract.ability import Ability
from meshctl.contract.alert import Alert, RaisesAlerts
from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem
from meshctl.contract.trust import Entrance
from meshctl.errors import CommandError, CommandTimeout, ConnectError, ConnectionLost, HostError, LoginStalledError

T = TypeVar("T")


class State(StrEnum):
    """The health of a role (such as Ceph), a host or the cluster."""

    HEALTHY = "healthy"
    DEGRADED = "degraded"
    """The service works, but a component is missing or misconfigured."""
    UNKNOWN = "unknown"
    """An answer came too late, or an election is under way. The service may be working."""
    BROKEN = "broken"
    """The service does not work."""


def worst(*states: State) -> State:
    """Return the worst of the given states, or HEALTHY if none is given."""
    order = list(State)
    return max(states, key=order.index, default=State.HEALTHY)


@dataclass(frozen=True, slots=True)
class Part:
    """The health of a role on one host. `detail` is empty if there is nothing to report."""

    state: State
    detail: str = ""


@dataclass(frozen=True, slots=True)
class Finding(RaisesAlerts):
    """An occurrence of a known issue on a host, with the evidence and the fix."""

    issue: str
    """The issue's name, as listed in docs/reference/issues.md."""
    host: str
    evidence: str
    fix: str
    command: str = ""
    """A command that shows the evidence when it is run on the affected host."""
    leftover: bool = False
    """Whether meshctl itself causes this state during a run. The state is then a fault only if no run is active."""
    remedy: str = ""
    """The meshctl command that fixes the issue, if any. `meshctl status` shows it instead of the longer `fix` text."""
    advisory: bool = False
    """Whether the issue is only informational, so that the cluster still counts as healthy."""
    root_cause: bool = False
    """Whether the part makes other roles fail or wait. The finding then comes first, and their problems follow."""
    unit: str = ""
    """The systemd unit on `host` whose daemon does not run. meshctl then adds the reason to the evidence."""


@dataclass(frozen=True, slots=True)
class KnownIssue:
    """A fault that `meshctl doctor` can detect, with a one-sentence summary of its effect."""

    name: str
    summary: str
    advisory: bool = False
    """Whether the issue is only informational: the cluster counts as healthy, and no alert is required."""

    def on(self, host: str, evidence: str, fix: str, command: str = "") -> Finding:
        """Return a record that this issue was detected on `host`, with the evidence and the fix."""
        return Finding(self.name, host, evidence, fix, command, advisory=self.advisory)


@dataclass(frozen=True, slots=True)
class Quorum:
    """A group of voters that needs a majority to work.

    Voters are identified by node name, or by address if they are not nodes of the topology.
    """

    name: str
    """The quorum's display name, such as "Ceph's monitors" or "OVN's southbound database"."""
    voters: frozenset[str]
    alive: frozenset[str]
    """The voters that currently participate in the quorum."""
    leader: str | None = None

    @property
    def needed(self) -> int:
        """The number of voters that form a majority."""
        return len(self.voters) // 2 + 1

    @property
    def holds(self) -> bool:
        """Whether a majority of the voters is up."""
        return len(self.alive & self.voters) >= self.needed


@dataclass(frozen=True, slots=True)
class PlacementGroup:
    """A Ceph placement group and the hosts that store its replicas."""

    id: str
    hosts: tuple[str, ...]
    """The host of each replica in the acting set. A host with two replicas is listed twice."""
    min_size: int
    """The minimum number of replicas that the placement group needs to accept reads and writes."""
    behind: bool = False
    """Whether one of the replicas still lacks objects. Ceph does not report which replica it is."""


@dataclass(frozen=True, slots=True)
class Condition:
    """The health report of one role. `nodes` has an entry for every host, including unreachable hosts."""

    state: State
    detail: str
    nodes: Mapping[str, Part] = field(default_factory=dict)
    findings: tuple[Finding, ...] = ()
    quorums: tuple[Quorum, ...] = ()
    placement: tuple[PlacementGroup, ...] = ()
    dead_cables: frozenset[int] = frozenset()
    """The indexes of the topology's cables that carry no traffic."""
    closed: frozenset[str] = frozenset()
    """The hosts that do not forward traffic between their cables."""
    carries: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """The workloads that move or stop if a host fails, keyed by host ("the active mgr", "2 instances")."""
    problems: tuple[Problem, ...] = ()
    """The problems that the role's `verify` method would report, limited to those that the status check detects."""
    entrance: Entrance | None = None
    """The endpoints to which remote clients connect, if this role serves clients."""
    unknown: str = ""
    """The reason why the role's fault tolerance is unknown, or an empty string if it is known."""
    lacks: Callable[[Collection[str]], str] | None = None
    """Describe the memory shortage that a failure of the given hosts would cause, or return "" if there is none."""
    uplinks: frozenset[str] = frozenset()
    """The hosts that can act as the instances' gateway. The set is empty if this role has no data on gateways."""
    successors: Callable[[Collection[str]], Collection[str]] | None = None
    """Return the hosts that might have to start the instances of the given hosts."""
    effect: str = ""
    """What the instances suffer, such as "instances on node1 cannot write". Reports begin with it."""
    unreliable: Mapping[str, str] = field(default_factory=dict)
    """The hosts whose copies and votes do not count although their daemons are up, each with its faulty part."""
    unit: str = ""
    """The systemd unit of the daemon that each host was asked. meshctl examines it on the hosts that are broken."""
    alerts: tuple[Alert, ...] = ()
    """The alerts for faults that only `detail` describes. Findings and problems have their own."""
    has_instances: bool = False
    """Whether the role has seen an instance of the owner or of a tenant."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Status(Ability):
    """The interface through which a role reports its health to `meshctl status` and `meshctl doctor`."""

    module: ClassVar[str] = "status"

    condition: Callable[[Cluster], Awaitable[Condition | None]]
    """Return the role's health report, or None if the topology does not use the role."""
    known_issues: tuple[KnownIssue, ...] = ()
    """All issues that the role can detect, for the list that `meshctl doctor` prints."""
    with_gate: bool = False
    """Whether the role's `verify` method runs in addition to `condition`, as it does for roles without a `Status`."""


UNREACHABLE = "host unreachable"
TOO_SLOW = "no answer in time"
ELECTION = "an election is under way"
LATE = Part(State.UNKNOWN, TOO_SLOW)
"""The entry of a host whose answer did not arrive in time."""


async def answer_or_error(asking: Awaitable[T]) -> T | HostError:
    """Await a query and return its result, or the HostError that it raised."""
    try:
        return await asking
    except HostError as error:
        return error


def split(looks: Mapping[str, T | HostError]) -> tuple[dict[str, T], dict[str, Part]]:
    """Split per-host results into the successful results and a health entry for each host that failed."""
    errors = {name: look for name, look in looks.items() if isinstance(look, HostError)}
    silent = {name: LATE if is_late(error) else Part(State.BROKEN, why(error)) for name, error in errors.items()}
    return {name: look for name, look in looks.items() if not isinstance(look, HostError)}, silent


def why(error: HostError) -> str:
    """Return a short description of why a query failed."""
    if is_late(error):
        return TOO_SLOW
    return UNREACHABLE if isinstance(error, ConnectError | ConnectionLost) else error.message


def is_late(error: HostError) -> bool:
    """Return whether an error only says that an answer did not arrive in time."""
    reported = isinstance(error, CommandError) and error.status == errno.ETIMEDOUT  # Ceph has timeouts of its own.
    return reported or isinstance(error, CommandTimeout | LoginStalledError)


def late_hosts(silent: Mapping[str, Part]) -> frozenset[str]:
    """Return the hosts whose replies did not arrive in time. Their daemons may be working."""
    return frozenset(name for name, part in silent.items() if part.state is State.UNKNOWN)


def silence_alerts(subject: str, parts: Mapping[str, Part]) -> tuple[Alert, ...]:
    """Return the alert `daemon-silent` for each of the `hosts_with_silent_daemon`."""
    hosts = hosts_with_silent_daemon(parts)
    return tuple(Alert("daemon-silent", {"subject": subject, "host": host}) for host in hosts)


def hosts_with_silent_daemon(parts: Mapping[str, Part]) -> list[str]:
    """Return the reachable hosts on which a role's query has failed or was late."""
    failed = {name: part for name, part in parts.items() if part.state in {State.BROKEN, State.UNKNOWN}}
    return [name for name, part in failed.items() if part.detail != UNREACHABLE]


def is_majority(hosts: Collection[str], voters: Collection[str]) -> bool:
    """Return whether the hosts include enough voters to have a quorum among themselves."""
    return sum(name in hosts for name in voters) > len(voters) // 2


def no_answer(silent: Mapping[str, Part]) -> Condition:
    """Return the health report for a role whose state is unknown because queries failed on these hosts."""
    state, reason = (State.UNKNOWN, TOO_SLOW) if late_hosts(silent) else (State.BROKEN, "no host answers")
    return Condition(state, reason, nodes=silent, unknown=reason)


def host_parts(hosts: Collection[str], problems: Sequence[Problem], details: Mapping[str, str]) -> dict[str, Part]:
    """Return the health of each given host. A host with problems is degraded and shows its first problem."""
    parts = {}
    for name in hosts:
        messages = [problem.what for problem in problems if problem.host == name]
        more = f" (and {len(messages) - 1} more)" if len(messages) > 1 else ""
        parts[name] = (
            Part(State.DEGRADED, messages[0] + more) if messages else Part(State.HEALTHY, details.get(name, ""))
        )
    return parts
