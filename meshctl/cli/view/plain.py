"""The progress output for pipes and files, with one line per finished step."""

from collections.abc import Callable

from meshctl.cli.view.notes import split_note
from meshctl.cli.view.output import one_line
from meshctl.engine.events import (
    Changed,
    Event,
    GateWaits,
    Kind,
    Noted,
    Progressed,
    RunStarted,
    StepFinished,
    StepState,
)


class PlainLines:
    """An event handler that writes lines such as `12.3s  frr@node2  changed  1.2s`.

    A note that applies to several hosts is written only once, because the final summary repeats it with all its hosts.
    If `verbose` is true, every note, change and pending health check is written.
    """

    def __init__(self, write: Callable[[str], None], *, verbose: bool) -> None:
        self._write = write
        self._verbose = verbose
        self._seen_notes: set[str] = set()
        self._silent = False

    def take(self, event: Event) -> None:
        """Write the progress lines for an event. Some events produce no output."""
        match event:
            case RunStarted(settled=settled):
                self._silent = settled and not self._verbose
            case StepFinished(result) if result.step.kind is not Kind.PREPARE or not result.state.good:
                self._line(
                    result.ended, result.step.id, f"{result.state:<11}  {_seconds(result.state, result.seconds)}"
                )
                for problem in result.problems:
                    host = f"{problem.host}: " if problem.host and problem.host != result.step.node else ""
                    self._line(result.ended, result.step.id, f"problem      {host}{problem.what}")
            case Noted(step, text, at) if self._verbose or split_note(text)[1] not in self._seen_notes:
                self._seen_notes.add(split_note(text)[1])
                self._line(at, step.id, f"note         {text}")
            case Changed(change, at) if self._verbose:
                self._line(at, change.step, f"{change.kind:<11}  {change.target}  ({change.reason})")
            case Progressed(step, text, at):
                self._line(at, step.id, f"waits        {text}")
            case GateWaits(step, problems, at) if self._verbose:
                self._line(at, step.id, f"waits        {problems[0].what}")

    def _line(self, at: float, step: str, text: str) -> None:
        if not self._silent:
            self._write(f"{at:6.1f}s  {step:<22}  {one_line(text)}".rstrip())


def _seconds(state: StepState, seconds: float) -> str:
    return "" if state is StepState.BLOCKED else f"{seconds:.1f}s"
