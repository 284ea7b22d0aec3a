"""Draw the progress of a run as a table with one row per role and one column per host."""

from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass

from rich.text import Text

from meshctl.cli.view.board import Board, Cell, RoleRow
from meshctl.cli.view.notes import merge_notes
from meshctl.cli.view.wrapping import hanging, shorten
from meshctl.engine.events import StepState

NARROWEST, WIDEST = 20, 200
_NOTES = 4
"""The maximum number of notes and pending checks below the table, chosen to fit a 24-line terminal."""
_AROUND = _NOTES + 4
"""The number of lines that are reserved for the notes, title, header, legend and cursor."""
_CELL = 7
"""The minimum width of a cell: an icon, four characters for the seconds, and two spaces."""

_STYLES = {
    StepState.WAITING: "dim",
    StepState.RUNNING: "cyan",
    StepState.OK: "green",
    StepState.CHANGED: "yellow",
    StepState.FAILED: "bold red",
    StepState.BLOCKED: "dim",
    StepState.INTERRUPTED: "magenta",
}


@dataclass(frozen=True)
class Icons:
    """The icon of each step state, and the frames of the spinner for running steps."""

    states: dict[StepState, str]
    spinner: str

    def of(self, state: StepState, tick: int) -> str:
        """Return the icon of a state. `tick` selects the frame of the spinner."""
        return self.spinner[tick % len(self.spinner)] if state is StepState.RUNNING else self.states[state]


def _icons(characters: str, spinner: str) -> Icons:
    order = (
        StepState.WAITING,
        StepState.OK,
        StepState.CHANGED,
        StepState.FAILED,
        StepState.BLOCKED,
        StepState.INTERRUPTED,
    )
    return Icons(dict(zip(order, characters, strict=True)), spinner)


UNICODE = _icons("·✔●✘○■", "⠋⠙⠹⠸⠼⠴⠦⠧")
ASCII = _icons(".+*X-!", "|/-\\")


def icons_for(encoding: str) -> Icons:
    """Return Unicode icons if the terminal's encoding supports them, and ASCII icons otherwise."""
    try:
        "".join([*UNICODE.states.values(), UNICODE.spinner]).encode(encoding)
    except (UnicodeEncodeError, LookupError):
        return ASCII
    return UNICODE


def draw(board: Board, width: int, tick: int, icons: Icons, height: int | None = None) -> Text:
    """Draw the progress table for a terminal of the given size. The height limit is ignored after the run."""
    width = max(NARROWEST, min(width, WIDEST))
    rows = None if board.over or height is None else height - _AROUND
    lines = [_title(board), *_rows(board, (width, rows), tick, icons), *_remarks(board, width), *_legend(board, icons)]
    for line in lines:
        line.truncate(width, overflow="ellipsis" if icons is UNICODE else "crop")
    return Text("\n").join(lines)


def _title(board: Board) -> Text:
    cells = [cell for role_row in board.role_rows.values() for cell in role_row.cells]
    done = sum(1 for cell in cells if cell.state not in {StepState.WAITING, StepState.RUNNING})
    changes = f"{board.changes} change{'' if board.changes == 1 else 's'}"
    return Text.assemble((board.cluster, "bold"), f"  {board.now:.1f} s  {done} of {len(cells)} steps  {changes}")


def _rows(board: Board, size: tuple[int, int | None], tick: int, icons: Icons) -> Iterator[Text]:
    """Yield the table's header and rows. `size` is the width and the maximum number of rows."""
    width, rows = size
    role_rows, done, ahead = _visible_rows(list(board.role_rows.values()), rows)
    names = max(map(len, board.role_rows), default=0)
    room = width - 2 - names - 2
    cell = min(12, room // (len(board.nodes) + 1))
    if cell >= _CELL:
        yield _header(board, names, cell)
    if done:
        yield Text(f"  {done} more are done", "dim")
    for role_row in role_rows:
        style = _STYLES[role_row.state]
        row = Text.assemble((icons.of(role_row.state, tick), style), " ", role_row.name.ljust(names + 2))
        if cell >= _CELL:
            row.append_text(_full(role_row, board, cell, tick, icons))
        elif room >= len(board.nodes) + 2 + _CELL:
            row.append_text(_icons_only(role_row, board, tick, icons))
        else:
            row.append_text(_counts(role_row))
        yield row
    if ahead:
        yield Text(f"  {ahead} more are waiting", "dim")


def _visible_rows(role_rows: list[RoleRow], rows: int | None) -> tuple[list[RoleRow], int, int]:
    """Return the rows that fit on the screen, the number of hidden finished rows, and that of hidden waiting rows."""
    if rows is None or len(role_rows) <= rows:
        return role_rows, 0, 0
    spare = len(role_rows) - rows + 2  # Two lines are needed to report the hidden roles.
    done = [role_row.name for role_row in role_rows if role_row.state.good][:spare]
    ahead = [role_row.name for role_row in reversed(role_rows) if role_row.state is StepState.WAITING][
        : spare - len(done)
    ]
    left_out = {*done, *ahead}
    return [role_row for role_row in role_rows if role_row.name not in left_out], len(done), len(ahead)


def _header(board: Board, names: int, cell: int) -> Text:
    heads = "".join(head[: cell - 1].ljust(cell) for head in (*board.nodes, "gate"))
    return Text(" " * (names + 4) + heads, style="dim")


def _full(role_row: RoleRow, board: Board, width: int, tick: int, icons: Icons) -> Text:
    row = Text()
    for cell in (*(role_row.hosts.get(node) for node in board.nodes), role_row.gate):
        text = _cell(cell, board.now, tick, icons) if cell else ""
        row.append(text.ljust(width), _STYLES[cell.state] if cell else "")
    return row


def _icons_only(role_row: RoleRow, board: Board, tick: int, icons: Icons) -> Text:
    row = Text()
    for node in board.nodes:
        cell = role_row.hosts.get(node)
        row.append(icons.of(cell.state, tick) if cell else " ", _STYLES[cell.state] if cell else "")
    if role_row.gate:
        row.append("  " + _cell(role_row.gate, board.now, tick, icons), _STYLES[role_row.gate.state])
    return row


def _counts(role_row: RoleRow) -> Text:
    counts = Counter(cell.state for cell in role_row.cells)
    return Text(" ").join(Text(f"{number} {state}", _STYLES[state]) for state, number in counts.items())


def _cell(cell: Cell, now: float, tick: int, icons: Icons) -> str:
    icon = icons.of(cell.state, tick)
    seconds = cell.elapsed(now)
    if cell.state in {StepState.WAITING, StepState.BLOCKED} or (
        cell.state is StepState.INTERRUPTED and not cell.started
    ):
        return icon
    return f"{icon} {seconds:.1f}" if seconds < 99.95 else f"{icon} {seconds:.0f}"  # noqa: PLR2004  (four characters)


def _remarks(board: Board, width: int) -> list[Text]:
    """Return the latest notes and pending checks, and the long waits. The summary shows the notes in full."""
    if board.over:
        return []
    lines = [
        shorten(f"{step} waits: {what}", width) for step, what in board.waits.items() if step not in board.long_waits
    ]
    oldest = list(board.long_waits.items())[: _NOTES // 2]  # Each gets at least two lines.
    for step, text in oldest:
        progress = f": {board.waits[step]}" if step in board.waits and text.endswith(")") else ""
        lines += _at_most(f"waiting for {text}{progress}", width, _NOTES // len(oldest))
    waits = [Text(line, "cyan") for line in lines]
    notes = [Text(shorten(f"note: {note}", width)) for note in merge_notes(board.notes)]
    return (notes[-_NOTES:] + waits)[-_NOTES:]


def _at_most(text: str, width: int, count: int) -> list[str]:
    """Wrap a text to at most `count` lines, and drop the words that do not fit."""
    first, *others = hanging("", text, width - len("  "))
    lines = [first, *(f"  {line}" for line in others)]
    return [*lines[: count - 1], shorten(" ".join(lines[count - 1 :]), width)] if lines[count:] else lines


def _legend(board: Board, icons: Icons) -> list[Text]:
    """Return the legend of the icons, which is shown only while the run is in progress."""
    if board.over:
        return []
    known = ((icon, state) for state, icon in icons.states.items() if state is not StepState.INTERRUPTED)
    return [Text("  ".join(f"{icon} {state}" for icon, state in known), "dim")]
