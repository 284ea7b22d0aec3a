"""Show the progress of reading or copying files on standard error."""

import sys
from types import TracebackType
from typing import Self

import click
from rich.console import Console
from rich.progress import BarColumn, DownloadColumn, Progress, TextColumn, TimeRemainingColumn, TransferSpeedColumn
from rich.table import Column

from meshctl.agent.sizes import format_size
from meshctl.cli.view.output import one_line
from meshctl.cli.view.wrapping import echo


class ByteProgress:
    """A progress bar for each activity. Without a terminal, a line is printed for every quarter."""

    def __init__(self) -> None:
        self._console = Console(stderr=True)
        self._bar: Progress | None = None
        self._reported = ("", 0)
        self._closed = False

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()

    def close(self) -> None:
        """Remove the bar. A thread that is still reading is aborted at its next update."""
        self._closed = True
        self._stop_bar()

    def update(self, activity: str, done: int, total: int) -> None:
        """Show that `done` of `total` bytes are processed."""
        if self._closed:
            raise click.Abort
        step = (activity, 4 * done // max(total, 1))
        if done < total and sys.stderr.isatty() and not self._console.is_dumb_terminal:
            if activity != self._reported[0]:
                self._stop_bar()
            self._bar = self._bar or self._start_bar(activity, total)
            self._bar.update(self._bar.task_ids[0], completed=done)
        elif step != self._reported:
            self._stop_bar()
            echo(f"{one_line(activity)}: {format_size(done)} of {format_size(total)}", err=True)
        self._reported = step

    def _start_bar(self, activity: str, total: int) -> Progress:
        label = TextColumn("{task.description}", markup=False, table_column=Column(max_width=28, no_wrap=True))
        columns = (BarColumn(None), DownloadColumn(binary_units=True), TransferSpeedColumn(), TimeRemainingColumn())
        bar = Progress(label, *columns, console=self._console, transient=True, refresh_per_second=4)
        bar.add_task(one_line(activity), total=total)
        bar.start()
        return bar

    def _stop_bar(self) -> None:
        if self._bar:
            self._bar.stop()
        self._bar = None
