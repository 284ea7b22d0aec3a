"""Base classes for operations. An operation is what a command does after connecting to the hosts and locking them."""

import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractAsyncContextManager, nullcontext
from dataclasses import dataclass, field
from typing import Any, Protocol

from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Role
from meshctl.engine.events import Event, Report, RunFinished, RunStarted, Step, StepResult
from meshctl.engine.executor import Executor, report_of
from meshctl.engine.plan import Plan
from meshctl.host.base import Result


class Machine(Protocol):
    """The methods that a reboot needs in addition to the Host interface. SshHost implements them."""

    @property
    def connected(self) -> bool:
        """Whether the connection is still open, as far as is known."""
        ...

    async def query(self, argv: tuple[str, ...]) -> Result:
        """Run a read-only command, as `Host.query` does."""
        ...

    async def reconnect(self) -> None:
        """Close the connection and open a new one. The topology's timeouts apply, because logins can be slow."""
        ...


class Lease(Protocol):
    """The cluster lock, which the current run holds on every host."""

    def maintenance(self, name: str) -> AbstractAsyncContextManager[None]:
        """Return a context manager within which a host may reboot. On exit, the host is locked again."""
        ...


@dataclass(frozen=True)
class Session:
    """The hosts, roles and lock that an operation uses during a run."""

    cluster: Cluster
    """The cluster, with the hosts that could be reached."""
    roles: Sequence[Role]
    """The roles of the topology, instantiated for this run."""
    emit: Callable[[Event], None]
    machines: Mapping[str, Machine] = field(default_factory=dict)
    """The connections to the hosts by name, for steps that must reconnect."""
    lease: Lease | None = None
    """The cluster lock, or None for operations that change nothing."""
    unused: frozenset[str] = frozenset()
    """The roles whose steps this run omits."""
    lock: Callable[[], AbstractAsyncContextManager[Any]] = nullcontext
    """Take the cluster lock, for an operation that needs it only for a while and has set `changes` to false."""
    resumed: bool = False
    """Whether a lost connection has interrupted an earlier call of `run` on the same operation."""

    def plan(self, steps: Sequence[Step]) -> Plan:
        """Return a plan of the steps, without those of unused roles."""
        return Plan(steps).without(self.unused)


class Operation(ABC):
    """The base class for the work that a command does on the hosts. `as_json` returns the results afterwards."""

    changes: bool = True
    """Whether the operation may change hosts, and therefore needs to lock them."""
    recorded: bool = True
    """Whether the operation is recorded in the cluster's history."""
    resumable: bool = True
    """Whether the run connects again after a lost connection, and then calls `run` once more."""

    @property
    def reserves(self) -> tuple[str, ...]:
        """The things for which healing and alerts pause during the whole run, beyond what its steps reserve."""
        return ()

    async def look(self, cluster: Cluster, emit: Callable[[Event], None]) -> Report | None:  # noqa: B027  (optional)
        """Run checks and prompts before the hosts are locked. Returning a report finishes the run early."""

    def can_ask_again(self) -> bool:
        """Return whether `look` is repeated if `run` raises OvertakenError."""
        return False

    @abstractmethod
    async def run(self, session: Session) -> Report:
        """Run the operation until it completes, fails or is interrupted."""

    def as_json(self) -> dict[str, Any]:
        """Return additional keys for the JSON report. This method must work even if the operation never ran."""
        return {}


@dataclass
class Steps(Operation):
    """An operation that runs a single list of steps."""

    steps: Sequence[Step]
    told: Mapping[str, Any] = field(default_factory=dict)
    """The additional keys for the JSON report."""
    recorded: bool = True

    async def run(self, session: Session) -> Report:
        """Run the steps in dependency order."""
        return await Executor(session.plan(self.steps), session.cluster, session.emit).run()

    def as_json(self) -> dict[str, Any]:
        """Return the additional keys for the JSON report."""
        return dict(self.told)


Part = Sequence[Step]


class Parts:
    """A runner for several lists of steps, called parts, that run in sequence and produce one combined report.

    Each part starts only if the previous part succeeded. Call `run()` to run all parts. To make decisions between
    parts, run them with `one()` or `each()`, and finally call `end()`.
    """

    def __init__(self, session: Session, parts: Sequence[Part]) -> None:
        self._session = session
        self._parts = parts
        self.results: list[StepResult] = []
        self._path: list[StepResult] = []
        self._interrupted = False
        self._began = time.monotonic()
        self.notes: dict[str, None] = {}
        """The notes for the report, without duplicates."""
        steps = [step for part in parts for step in session.plan(part).order()]
        session.emit(RunStarted(session.cluster.topology.cluster, tuple(steps)))

    async def run(self) -> Report:
        """Run all lists of steps, stopping at the first that fails or is interrupted, and return the report."""
        await self.each(self._parts)
        return self.end()

    async def each(self, parts: Sequence[Part]) -> bool:
        """Run the given lists of steps in order, and return whether all of them succeeded."""
        for part in parts:
            if not await self.one(part):
                return False
        return True

    async def despite_failures(self, parts: Sequence[Part]) -> None:
        """Run the given lists of steps in order, unless the run is interrupted."""
        for part in parts:
            if not self._interrupted:
                await self.one(part)

    async def one(self, part: Part, cluster: Cluster | None = None) -> bool:
        """Run one list of steps and return whether it succeeded. If given, `cluster` replaces the session's cluster."""
        whole = cluster or self._session.cluster
        report = await Executor(self._session.plan(part), whole, self._pass_on, began=self._began).run()
        self.results += report.results
        self._path += report.critical_path
        self.notes |= dict.fromkeys(report.notes)
        self._interrupted = self._interrupted or report.interrupted
        return report.ok and not report.interrupted

    def end(self) -> Report:
        """Finish the run and return the combined report of all steps that ran."""
        report = report_of(
            self._session.cluster.topology.cluster,
            self.results,
            wall_s=time.monotonic() - self._began,
            path=tuple(self._path),
            notes=self.notes,
            interrupted=self._interrupted,
        )
        self._session.emit(RunFinished(report))
        return report

    def _pass_on(self, event: Event) -> None:
        """Forward an event to the session, unless it is the RunStarted or RunFinished event of one list of steps."""
        if not isinstance(event, RunStarted | RunFinished):
            self._session.emit(event)
