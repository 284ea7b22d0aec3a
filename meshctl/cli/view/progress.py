# ruff: noqa: PLC0415  (imports happen where they are needed)
"""Choose between the live progress display and plain progress lines."""

import os
import sys
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from typing import TYPE_CHECKING, TextIO

from meshctl.cli.view.wrapping import echo
from meshctl.reminders import reminding

if TYPE_CHECKING:
    from meshctl.engine.events import Event

    Reader = Callable[[Event], None]


@asynccontextmanager
async def progress(*, verbose: bool) -> "AsyncIterator[Reader]":
    """Yield an event handler that shows the progress of a run on standard error."""
    if _wants_live(sys.stderr):
        from rich.console import Console

        from meshctl.cli.view.live import LiveView

        async with LiveView(Console(stderr=True), verbose=verbose) as view:
            with reminding(view.reminders):
                yield view.take
    else:
        from meshctl.cli.view.plain import PlainLines

        yield PlainLines(lambda line: echo(line, err=True), verbose=verbose).take


def _wants_live(stream: TextIO) -> bool:
    """Return whether the stream is a terminal that supports cursor movement."""
    return stream.isatty() and os.environ.get("TERM", "dumb") not in {"dumb", "unknown", ""}
