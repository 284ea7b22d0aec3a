"""Format the table that shows what maintenance will do with each instance."""

from collections.abc import Iterator, Sequence

from meshctl.agent.sizes import format_size
from meshctl.cli.view.wrapping import hanging
from meshctl.contract.maintenance import Action, Move

_HEADING = ("instance", "on", "what happens")
_ROOM_FOR_REASONS = 24
_MOST_STAYING = 3
"""The number of stopped instances that stay on their hosts and still get a row each."""


def lines(moves: Sequence[Move], columns: int | None) -> Iterator[str]:
    """Yield the lines of a table that shows what will happen to each instance, and why.

    The reason is wrapped within its column. On a narrow terminal, it is printed below the row instead.
    """
    staying = [move for move in moves if _is_stopped_and_stays(move)]
    if len(staying) <= _MOST_STAYING:
        yield from _table(moves, columns)
        return
    if others := [move for move in moves if not _is_stopped_and_stays(move)]:
        yield from _table(others, columns)
    yield from hanging("  ", f"{len(staying)} stopped instances stay on their hosts; `-o json` lists them.", columns)


def _is_stopped_and_stays(move: Move) -> bool:
    """Return whether the row changes nothing. An instance that stays and has an `origin` may be running."""
    return move.action is Action.STAY and not move.origin


def _table(moves: Sequence[Move], columns: int | None) -> Iterator[str]:
    rows = {move: (move.instance, move.host, _what(move)) for move in moves}
    widths = [max(map(len, column)) for column in zip(_HEADING, *rows.values(), strict=True)]
    for cells, why in ((_HEADING, "why"), *((rows[move], _why(move)) for move in moves)):
        label = "  " + "".join(f"{cell.ljust(width)}  " for cell, width in zip(cells, widths, strict=True))
        if columns and columns - len(label) < _ROOM_FOR_REASONS:
            yield label.rstrip()
            yield from hanging("      ", why, columns) if cells is not _HEADING else ()
        else:
            yield from hanging(label, why, columns)


def _what(move: Move) -> str:
    return move.what if move.size is None else f"{move.what} ({format_size(move.size)})"


def _why(move: Move) -> str:
    shared = (
        f"; it will share a host with {', '.join(move.neighbours)}, because no other host can take it"
        if move.neighbours
        else ""
    )
    away = f"; its original host is {move.origin}" if move.origin not in {"", move.host, move.target} else ""
    return move.reason + away + shared
