"""Log every run as JSON lines, in the state directory and optionally in the file given by --log-file."""

import os
import sys
from collections.abc import Iterable
from contextlib import ExitStack, suppress
from dataclasses import asdict
from datetime import UTC, datetime
from functools import cached_property
from pathlib import Path
from types import TracebackType
from typing import TYPE_CHECKING, Any, Self, TextIO

from meshctl.engine.events import (
    Changed,
    Event,
    GateWaits,
    Noted,
    NotSettled,
    Progressed,
    RunFinished,
    RunStarted,
    StepFinished,
    StepStarted,
)
from meshctl.errors import UsageError
from meshctl.operations.report import as_json

if TYPE_CHECKING:
    from structlog.typing import EventDict


class RunLog:
    """A log that writes and flushes one line per event, so that it is complete even if the run is killed.

    If a log file becomes unwritable, for example on a full disk, a warning is printed and the run continues.
    """

    def __init__(self, files: Iterable[Path]) -> None:
        self.files = tuple(files)
        self._open = ExitStack()
        self._sinks: dict[Path, TextIO] = {}

    @cached_property
    def _logger(self) -> Any:
        return _logger(self)

    @classmethod
    def of(cls, command: str, runs: Path, more: Path | None) -> Self:
        """Create the log for one run. `runs` is the log directory, and `more` is an optional second log file."""
        stamp = datetime.now(UTC).strftime("%Y%m%dT%H%M%S.%fZ")
        return cls(path for path in (runs / f"{stamp}-{command}.jsonl", more) if path)

    def __enter__(self) -> Self:
        self._sinks = {path: self._open.enter_context(_open_private_file(path)) for path in self.files}
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        if error is not None:
            self.note("run_ended_early", exc_info=error)
        self._open.close()

    def note(self, event: str, **values: Any) -> None:
        """Log one event with its values."""
        self._logger.msg(event, **values)

    def write(self, text: str) -> None:
        """Write a line from structlog to every log file."""
        for path, sink in tuple(self._sinks.items()):
            try:
                sink.write(text)
                sink.flush()
            except OSError as error:
                self._give_up(path, error)

    def flush(self) -> None:
        """Do nothing, because `write` already flushes. Structlog requires this method."""

    def _give_up(self, path: Path, error: OSError) -> None:
        with suppress(OSError):  # Closing flushes the buffer, which can fail with the same error.
            self._sinks.pop(path).close()
        sys.stderr.write(f"the log {path} cannot be written, so the run continues without it: {error.strerror}\n")

    def take(self, event: Event) -> None:
        """Log an event of the run, such as the start or end of a step."""
        match event:
            case NotSettled(step, reason):
                self.note("not_settled", step=step.id, reason=reason)
            case RunStarted(cluster, steps):
                graph = [{"id": step.id, "needs": step.needs} for step in steps]
                self.note("run_started", cluster=cluster, steps=graph)
            case StepStarted(step, at):
                self.note("step_started", step=step.id, at=round(at, 3))
            case Changed(change, at):
                self.note("changed", at=round(at, 3), **asdict(change))
            case GateWaits(step, problems, at):
                self.note("gate_waits", step=step.id, at=round(at, 3), problems=[asdict(p) for p in problems])
            case Progressed(step, text, at):
                self.note("progress", step=step.id, at=round(at, 3), text=text)
            case Noted(step, text, at):
                self.note("noted", step=step.id, at=round(at, 3), text=text)
            case StepFinished():
                self._step_finished(event)
            case RunFinished(report):
                self.note("run_finished", **as_json(report))

    def _step_finished(self, event: StepFinished) -> None:
        result = event.result
        self.note(
            "step_finished",
            step=result.step.id,
            state=str(result.state),
            at=round(result.ended, 3),
            seconds=round(result.seconds, 3),
            changes=len(result.changes),
            problems=[asdict(problem) for problem in result.problems],
            **({"traceback": event.traceback} if event.traceback else {}),
        )


def _structlog() -> Any:
    """Import structlog without rich and pygments, which take 0.08 s to load and only format tracebacks."""
    unseen = "rich" not in sys.modules
    if unseen:
        sys.modules["rich"] = None  # type: ignore[assignment]  # None makes the import fail
    try:
        import structlog  # noqa: PLC0415  (only runs that write a log need it)
    finally:
        if unseen:
            del sys.modules["rich"]
    return structlog


def _logger(sink: Any) -> Any:
    structlog = _structlog()
    return structlog.wrap_logger(
        structlog.WriteLogger(sink),
        processors=[
            structlog.processors.TimeStamper(fmt="iso", utc=True, key="time"),
            structlog.processors.format_exc_info,
            _readable_order,
            structlog.processors.JSONRenderer(ensure_ascii=False),
        ],
        wrapper_class=structlog.BoundLogger,
    )


def _readable_order(_logger: Any, _method: str, line: "EventDict") -> "EventDict":
    """Move the time and the event name to the start of a log entry."""
    return {"time": line.pop("time"), "event": line.pop("event"), **line}


def _open_private_file(path: Path) -> TextIO:
    """Open a log file for appending. A new file gets mode 0600, because logs contain host names and commands."""
    try:
        path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC, 0o600)
    except OSError as error:
        raise UsageError(
            f"the log {path} cannot be written: {error.strerror}",
            advice="Choose a different --log-file or --state-dir.",
        ) from error
    return os.fdopen(descriptor, "w", encoding="utf-8", errors="backslashreplace")
