"""The live progress display on a terminal."""

import asyncio
import time
from types import TracebackType
from typing import Self

from rich.console import Console
from rich.live import Live
from rich.text import Text

from meshctl.cli.view.board import Board
from meshctl.cli.view.drawing import draw, icons_for
from meshctl.cli.view.output import one_line
from meshctl.engine.events import Changed, Event
from meshctl.reminders import Reminders

REFRESH = 4
"""The number of redraws per second. This is enough for a spinner and uses about 2 % of one core."""
_LONG_WAIT = 5.0
"""The number of seconds after which a wait is shown with its age and its time limit."""


class LiveView:
    """A context manager that redraws the progress table from the event loop, and leaves the last frame visible."""

    def __init__(self, console: Console, *, verbose: bool) -> None:
        self._console = console
        self._verbose = verbose
        self._icons = icons_for(console.encoding)
        self._drawings = 0
        self._board = Board(time.monotonic)
        self.reminders = Reminders(lambda _line: None, _LONG_WAIT)
        """The waits of the run. They are shown below the table instead of being printed."""
        self._live = Live(console=console, get_renderable=self._picture, auto_refresh=False, redirect_stdout=False)
        self._pulse: asyncio.Task[None] | None = None

    async def __aenter__(self) -> Self:
        self._live.start(refresh=True)
        self._pulse = asyncio.create_task(self._redraw())
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        if self._pulse:
            self._pulse.cancel()
        self._live.stop()

    def take(self, event: Event) -> None:
        """Update the progress table with an event. In verbose mode, also print each change."""
        self._board.take(event)
        if self._verbose and isinstance(event, Changed):
            change = event.change
            line = one_line(f"{change.step}  {change.kind}  {change.target}  ({change.reason})")
            self._console.print(Text(f"{event.at:6.1f}s  {line}", "dim"), soft_wrap=True)

    async def _redraw(self) -> None:
        while True:
            await asyncio.sleep(1 / REFRESH)
            self._live.refresh()

    def _picture(self) -> Text:
        if not self._board.role_rows:
            return Text("connecting")
        self._drawings += 1
        self._board.long_waits = self.reminders.long_waits(time.monotonic())
        picture = draw(self._board, self._console.width, self._drawings, self._icons, self._console.height)
        picture.no_wrap = True
        return picture
