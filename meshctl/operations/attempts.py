"""Combine the attempts of a run that had to connect again into one report."""

import time
from dataclasses import replace

from meshctl.engine.events import Event, Noted, Report, StepFinished, StepResult, StepState
from meshctl.engine.executor import report_of
from meshctl.errors import MeshctlError
from meshctl.host.reconnection import Reconnection


class Attempts:
    """The steps and notes of the attempts that a lost connection has interrupted."""

    def __init__(self, reconnection: Reconnection) -> None:
        self._reconnection = reconnection
        self._began = time.monotonic()
        self._current: list[StepResult] = []
        self._earlier: dict[str, StepResult] = {}
        self._notes: list[str] = []
        self.resumed = False
        """Whether the current attempt follows an interrupted one."""

    def take(self, event: Event) -> None:
        """Record an event of the current attempt. A note that was written without a connection may be false."""
        if isinstance(event, StepFinished):
            self._current.append(event.result)
        elif isinstance(event, Noted) and not self._reconnection.lost_hosts:
            self._notes.append(event.text)

    def begin_next(self) -> None:
        """Keep what the current attempt has done, and start recording the next one."""
        for result in self._current:
            self._earlier[result.step.id] = self._with_earlier_changes(result)
        self._current = []
        self.resumed = True

    def merged(self, report: Report) -> Report:
        """Add the changes, the time and the notes of the earlier attempts to the report of the last one."""
        notes = (*report.notes, *self._reconnection.notes)
        if not self.resumed:
            return replace(report, notes=notes)
        repeated = {result.step.id for result in report.results}
        earlier = [result for step, result in self._earlier.items() if step not in repeated]
        if report.stopped is None:
            earlier = [_as_completed(result) for result in earlier if result.state.good or result.changes]
        return replace(
            report,
            results=(*earlier, *map(self._with_earlier_changes, report.results)),
            wall_s=time.monotonic() - self._began,
            notes=tuple(dict.fromkeys((*self._notes, *notes))),
        )

    def stopped_by(self, error: MeshctlError, cluster: str) -> Report:
        """Return the report of a run whose last attempt has raised an error."""
        report = report_of(cluster, self._current, wall_s=0, path=(), notes=())
        return self.merged(replace(report, stopped=error))

    def _with_earlier_changes(self, result: StepResult) -> StepResult:
        earlier = self._earlier.get(result.step.id)
        if earlier is None or not earlier.changes:
            return result
        state = StepState.CHANGED if result.state is StepState.OK else result.state
        return replace(result, state=state, changes=(*earlier.changes, *result.changes))


def _as_completed(result: StepResult) -> StepResult:
    """Return the result of a step that the last attempt did not need, so that only its changes count."""
    return result if result.state.good else replace(result, state=StepState.CHANGED, problems=())
