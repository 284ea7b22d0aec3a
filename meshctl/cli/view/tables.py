"""Format rows as columns, and fit a table with a header row to the width of a terminal."""

import sys
from collections.abc import Sequence

from meshctl.cli.view.wrapping import terminal_width

Rows = Sequence[Sequence[str]]


def table(rows: Rows, indent: str = "  ") -> str:
    """Format a table for standard output. The first row is the header."""
    return "\n".join(fitted_rows(rows, terminal_width(sys.stdout), indent))


def columns(rows: Rows, indent: str = "  ") -> str:
    """Format rows that have no header. Each row stays on one line, whatever the terminal's width."""
    return "\n".join(fitted_rows(rows, None, indent))


def fitted_rows(rows: Rows, width: int | None, indent: str = "  ") -> list[str]:
    """Return the text of each row, beginning with the header. Without a width, each row is one line.

    While the table is too wide, its widest column other than the first is taken out. The cells of such a column get
    lines of their own below their rows, so nothing is shortened.
    """
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    kept = list(range(len(widths)))
    while width and len(kept) > 1 and len(indent) + sum(widths[number] + 2 for number in kept) - 2 > width:
        kept.remove(max(kept[1:], key=widths.__getitem__))
    texts = [indent + "  ".join(row[number].ljust(widths[number]) for number in kept).rstrip() for row in rows]
    for position, row in enumerate(rows[1:], start=1):
        for number, cell in enumerate(row):
            if cell and number not in kept:
                label = f"{rows[0][number].lower()}: " if rows[0][number] else ""
                texts[position] += f"\n{indent}  {label}{cell}"
    return texts
