"""The steps of a run and the events that it emits for the live view, the log and the report."""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from math import inf

from meshctl.agent import reserved
from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem
from meshctl.errors import MeshctlError


class Kind(StrEnum):
    """The type of a step."""

    PREPARE = "prepare"
    """The step inspects all hosts before a role's first change."""
    APPLY = "apply"
    """The step brings one host into the configured state."""
    VERIFY = "verify"
    """The step is a role's health check, which must pass before dependent roles start."""


class StepState(StrEnum):
    """The progress or outcome of a step."""

    WAITING = "waiting"
    RUNNING = "running"
    OK = "ok"
    CHANGED = "changed"
    FAILED = "failed"
    BLOCKED = "blocked"
    """The step could not run because one of its dependencies failed."""
    INTERRUPTED = "interrupted"
    """The operator stopped the run, or the run lost a connection, before the step finished."""

    @property
    def good(self) -> bool:
        """Whether dependent steps may start."""
        return self in {StepState.OK, StepState.CHANGED}


Do = Callable[[Cluster], Awaitable[Sequence[Problem] | None]]
"""The function that a step executes. The function of a health check returns the problems that it found."""


async def _nothing(_cluster: Cluster) -> None:
    return


@dataclass(frozen=True, slots=True)
class Patience:
    """The timeouts and the polling interval of a health check."""

    timeout: Callable[[], float]
    """Return the time in seconds within which the health check must pass."""
    unchanged: float = inf
    """The timeout in seconds for a health check that no other step precedes.

    This timeout is shorter, because nothing was changed and an existing fault rarely disappears by waiting.
    """
    poll: float = 0.3
    """The interval in seconds between checks."""
    awaits: Callable[[], frozenset[str]] = frozenset
    """Return the concurrently running roles that must finish before the health check starts (see `Role.awaits`)."""


@dataclass(frozen=True, slots=True)
class Step:
    """One unit of work in a run's dependency graph. `node` is None for cluster-wide steps."""

    id: str
    role: str
    """The name of the role or action under which the step is displayed."""
    kind: Kind
    node: str | None
    needs: tuple[str, ...] = ()
    do: Do = field(default=_nothing, repr=False, compare=False)
    patience: Patience = field(default=Patience(float), repr=False, compare=False)
    """The timeouts and the polling interval, which apply only if the step is a health check."""
    reserves: tuple[str, ...] | None = field(default=None, repr=False, compare=False)
    """The things for which the step pauses healing and alerts, if it does not change the daemons of its host."""

    @property
    def reservations(self) -> tuple[str, ...]:
        if self.reserves is not None:
            return self.reserves
        return (reserved.host(self.node),) if self.kind is Kind.APPLY and self.node else ()

    @property
    def deadline(self) -> float:
        """The time in seconds within which this health check must pass."""
        return self.patience.timeout() if self.needs else min(self.patience.timeout(), self.patience.unchanged)


@dataclass(frozen=True, slots=True)
class Change:
    """A change on a host: a file that was written or a command that was run."""

    step: str
    host: str
    kind: str
    """The type of change: `file`, `service` or `command`."""
    target: str
    """The file's path, or the command line (which never holds a secret)."""
    reason: str
    diff: str = ""
    """The unified diff of a file change that is planned but not applied."""


@dataclass(frozen=True, slots=True)
class StepResult:
    """The outcome of a step. `started` and `ended` are seconds since the start of the run."""

    step: Step
    state: StepState
    started: float
    ended: float
    changes: tuple[Change, ...] = ()
    problems: tuple[Problem, ...] = ()

    @property
    def seconds(self) -> float:
        """The duration of the step in seconds."""
        return self.ended - self.started


@dataclass(frozen=True, slots=True)
class Report:
    """The results of a finished run."""

    cluster: str
    results: tuple[StepResult, ...]
    wall_s: float
    critical_path: tuple[StepResult, ...]
    """The chain of steps that decided how long the run took, first to last."""
    interrupted: bool
    cpu_s: float
    max_rss_mb: float
    notes: tuple[str, ...] = ()
    stopped: MeshctlError | None = None
    """The error that stopped the run from outside any step, such as the loss of the lock."""

    @property
    def ok(self) -> bool:
        """Whether every step of the run succeeded."""
        return self.stopped is None and all(result.state.good for result in self.results)

    @property
    def refused(self) -> bool:
        """Whether a step stopped to avoid destroying something that meshctl did not create."""
        return any(problem.refused for result in self.results for problem in result.problems)

    @property
    def changes(self) -> tuple[Change, ...]:
        """All changes of the run, in the order in which their steps finished."""
        return tuple(change for result in self.results for change in result.changes)


@dataclass(frozen=True, slots=True)
class RunStarted:
    """The run has been planned, and its first steps are about to start."""

    cluster: str
    steps: tuple[Step, ...]
    settled: bool = False
    """Whether all steps are already known to have nothing to do."""


@dataclass(frozen=True, slots=True)
class StepStarted:
    """A step has started, because all its dependencies succeeded."""

    step: Step
    at: float


@dataclass(frozen=True, slots=True)
class Changed:
    """A step changed something."""

    change: Change
    at: float


@dataclass(frozen=True, slots=True)
class GateWaits:
    """A health check found problems and will be repeated."""

    step: Step
    problems: tuple[Problem, ...]
    at: float


@dataclass(frozen=True, slots=True)
class Progressed:
    """A long-running step reported its progress."""

    step: Step
    text: str
    at: float


@dataclass(frozen=True, slots=True)
class Noted:
    """A role reported an informational message that is neither a change nor a problem."""

    step: Step
    text: str
    at: float


@dataclass(frozen=True, slots=True)
class NotSettled:
    """The fast check of a bootstrap has found work or a problem in this step. Only the log shows the reason."""

    step: Step
    reason: str


@dataclass(frozen=True, slots=True)
class StepFinished:
    """A step has finished. `traceback` is set only for a bug in meshctl, and is written only to the log."""

    result: StepResult
    traceback: str = field(default="", repr=False)


@dataclass(frozen=True, slots=True)
class RunFinished:
    """The run has finished, and its report is available."""

    report: Report


Event = NotSettled | RunStarted | StepStarted | Changed | GateWaits | Progressed | Noted | StepFinished | RunFinished
