"""The current state of a run, built from its events for the live display."""

from collections.abc import Callable
from dataclasses import dataclass, field

from meshctl.engine.events import (
    Changed,
    Event,
    GateWaits,
    Kind,
    Noted,
    Progressed,
    RunFinished,
    RunStarted,
    Step,
    StepFinished,
    StepStarted,
    StepState,
)


@dataclass
class Cell:
    """The state, start time and duration of one step."""

    step: Step
    state: StepState = StepState.WAITING
    started: float = 0.0
    seconds: float = 0.0

    def elapsed(self, now: float) -> float:
        """Return how many seconds the step has been running, or its duration if it has finished."""
        return max(0.0, now - self.started) if self.state is StepState.RUNNING else self.seconds


@dataclass
class RoleRow:
    """A row of the progress table, with the steps of one role: preparation, one step per host, and health check."""

    name: str
    prepare: Cell | None = None
    hosts: dict[str, Cell] = field(default_factory=dict)
    gate: Cell | None = None

    @property
    def cells(self) -> list[Cell]:
        """The steps in this row of the progress table, in the order in which they run."""
        return [cell for cell in (self.prepare, *self.hosts.values(), self.gate) if cell]

    @property
    def state(self) -> StepState:
        """The combined state of the row's steps. A failed step takes precedence over a running step."""
        states = {cell.state for cell in self.cells}
        for state in (StepState.FAILED, StepState.INTERRUPTED, StepState.BLOCKED, StepState.RUNNING):
            if state in states:
                return state
        if StepState.WAITING in states:
            return StepState.WAITING if states == {StepState.WAITING} else StepState.RUNNING
        return StepState.CHANGED if StepState.CHANGED in states else StepState.OK


class Board:
    """The data of the live progress display: one row per role, plus notes and pending health checks."""

    def __init__(self, clock: Callable[[], float]) -> None:
        self._clock = clock
        self._began = clock()
        self.cluster = ""
        self.nodes: tuple[str, ...] = ()
        self.role_rows: dict[str, RoleRow] = {}
        self.waits: dict[str, str] = {}
        """The condition that each running step is waiting for, by step ID."""
        self.long_waits: dict[str, str] = {}
        """The description of each step that has run for long, with its time limit, by step ID."""
        self.notes: list[str] = []
        self.changes = 0
        self.over = False
        self._cells: dict[str, Cell] = {}

    @property
    def now(self) -> float:
        """The number of seconds since the run started."""
        return self._clock() - self._began

    def take(self, event: Event) -> None:
        """Update the progress data with an event."""
        match event:
            case RunStarted(cluster, steps):
                self._begin(cluster, steps)
            case StepStarted(step, at):
                cell = self._cells[step.id]
                cell.state, cell.started = StepState.RUNNING, at
            case GateWaits(step, problems):
                first = problems[0]
                more = f" (and {len(problems) - 1} more)" if len(problems) > 1 else ""
                self.waits[step.id] = f"{f'{first.host}: ' if first.host else ''}{first.what}{more}"
            case Progressed(step, text):
                self.waits[step.id] = text
            case Changed():
                self.changes += 1
            case Noted(_, text):
                self.notes.append(text)
            case StepFinished(result):
                cell = self._cells[result.step.id]
                cell.state, cell.seconds = result.state, result.seconds
                self.waits.pop(result.step.id, None)
            case RunFinished():
                self.over = True

    def _begin(self, cluster: str, steps: tuple[Step, ...]) -> None:
        self._began = self._clock()
        self.cluster = cluster
        self.nodes = tuple(dict.fromkeys(step.node for step in steps if step.node))
        for step in steps:
            role_row = self.role_rows.setdefault(step.role, RoleRow(step.role))
            cell = self._cells[step.id] = Cell(step)
            if step.kind is Kind.PREPARE:
                role_row.prepare = cell
            elif step.kind is Kind.VERIFY and step.node is None:
                role_row.gate = cell
            else:
                role_row.hosts[step.node or ""] = cell
