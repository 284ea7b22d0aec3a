"""Convert any exception to an error message and an exit code (see docs/reference/cli.md)."""

import os
import tempfile
import traceback
from collections.abc import Iterator, Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, TextIO

import click

from meshctl.cli import mistakes
from meshctl.cli.exits import INTERRUPTED
from meshctl.cli.view.output import coloured
from meshctl.cli.view.wrapping import terminal_width, wrap_lines
from meshctl.errors import MeshctlError

_AGAIN = "To try again, run the same command."
_DEFECT = "internal error, please report this bug"


class Interrupted(click.Abort):
    """An interruption whose text tells the operator what the command has left behind."""


def _after_interruption(error: BaseException) -> str:
    return str(error) if isinstance(error, Interrupted) else _AGAIN


def report(error: BaseException, stream: TextIO, defects: Sequence[Path] | None = None) -> int:
    """Print an error and its suggested fix, and return the exit code.

    An unexpected exception is a bug in meshctl. Its traceback is saved to a file instead of being printed. `defects`
    lists the directories to try for that file, in order.
    """
    if isinstance(error, click.Abort | KeyboardInterrupt):
        _print_error(stream, "interrupted", _after_interruption(error))
        return INTERRUPTED
    if isinstance(error, click.ClickException):
        return _wrong_usage(error, stream)
    found = list(leaves(error))
    expected = [leaf for leaf in found if isinstance(leaf, MeshctlError)]
    for leaf in expected:
        # The lines of a TopologyError start with file:line:column for editors, so they get no prefix.
        if hasattr(leaf, "findings"):
            click.echo(wrap_lines([_encodable(str(leaf))], terminal_width(stream)), file=stream)
        else:
            _print_error(stream, str(leaf), leaf.advice)
    unexpected = [leaf for leaf in found if not isinstance(leaf, MeshctlError | click.Abort | KeyboardInterrupt)]
    if unexpected:
        _report_crash(unexpected[0], error, stream, _trace_directories() if defects is None else defects)
    return max((leaf.exit_code for leaf in expected), default=1)


def document(error: BaseException) -> dict[str, Any]:
    """Return the JSON object that describes an error for `--output json`."""
    found = [_error_json(leaf) for leaf in leaves(error)]
    codes = [leaf.exit_code for leaf in leaves(error) if isinstance(leaf, MeshctlError)]
    code = INTERRUPTED if isinstance(error, click.Abort) else max(codes, default=1)
    return {"ok": False, "exit_code": code, "errors": found}


def _error_json(leaf: BaseException) -> dict[str, str]:
    if isinstance(leaf, click.Abort):
        return {"host": "", "what": "interrupted", "advice": _after_interruption(leaf)}
    if isinstance(leaf, click.ClickException):
        return {"host": "", "what": mistakes.message(leaf), "advice": mistakes.hint(leaf)}
    if isinstance(leaf, MeshctlError):
        return {"host": getattr(leaf, "host", ""), "what": _encodable(leaf.message), "advice": _encodable(leaf.advice)}
    return {"host": "", "what": _encodable(f"{_DEFECT}: {type(leaf).__name__}: {leaf}"), "advice": ""}


def leaves(error: BaseException) -> Iterator[BaseException]:
    """Yield the individual exceptions of a nested exception group, or the exception itself if it is not a group."""
    if isinstance(error, BaseExceptionGroup):
        for part in error.exceptions:
            yield from leaves(part)
    else:
        yield error


def _wrong_usage(error: click.ClickException, stream: TextIO) -> int:
    if isinstance(error, click.exceptions.NoArgsIsHelpError):
        click.echo(error.format_message(), file=stream)
        return 1
    context = error.ctx if isinstance(error, click.UsageError) else None
    advice = f"Run `{context.command_path} --help` for usage." if context else ""
    _print_error(stream, mistakes.message(error), mistakes.hint(error) or advice)
    return 1


def _report_crash(leaf: BaseException, whole: BaseException, stream: TextIO, defects: Sequence[Path]) -> None:
    where = _write_trace("".join(traceback.format_exception(whole)), defects)
    text = " ".join(str(leaf).split()) or "no message"
    advice = f"The full trace is in {where}." if where else "The trace could not be written anywhere."
    _print_error(stream, f"{_DEFECT}: {type(leaf).__name__}: {text[:300]}", advice)


def _trace_directories() -> tuple[Path, ...]:
    base = os.environ.get("XDG_STATE_HOME") or os.path.expanduser("~/.local/state")  # noqa: PTH111  (Path.home raises)
    return (Path(base) / "meshctl" / "defects", Path(tempfile.gettempdir()))


def _write_trace(text: str, directories: Sequence[Path]) -> Path | None:
    for directory in directories:
        try:
            directory.mkdir(mode=0o700, parents=True, exist_ok=True)
            stamp = datetime.now(UTC).strftime("%Y%m%dT%H%M%SZ")
            descriptor, name = tempfile.mkstemp(".txt", f"meshctl-{stamp}-", directory, text=True)
            with os.fdopen(descriptor, "w") as file:
                file.write(text)
        except OSError:
            continue
        return Path(name)
    return None


def _print_error(stream: TextIO, message: str, advice: str = "") -> None:
    headline = f"{coloured(stream)('error:', 'red')} {message}"
    lines = [headline, *(f"  {line}" for line in advice.splitlines())]
    click.echo(wrap_lines(map(_encodable, lines), terminal_width(stream)), file=stream)


def _encodable(text: str) -> str:
    """Escape the surrogate characters with which Python represents file names that are not valid UTF-8."""
    return text.encode("utf-8", "backslashreplace").decode()
