# ruff: noqa: PLC0415  (imports happen where they are needed)
"""Helpers for printing JSON and coloured text."""

import os
from collections.abc import Callable, Mapping
from typing import Any, TextIO

import click

Style = Callable[[str, str], str]
"""A function that takes a text and a colour, and returns the text in that colour if colours are enabled."""

_EMITTED = "meshctl.emitted"


def emit_json(command: str, content: Mapping[str, Any]) -> None:
    """Print one JSON object to standard output, with `schema` as its first key."""
    import json

    click.echo(json.dumps({"schema": f"meshctl/{command}/1", **content}, indent=2, ensure_ascii=False))
    if context := click.get_current_context(silent=True):
        context.meta[_EMITTED] = True


def emitted(context: click.Context) -> bool:
    """Return whether the command has already printed its JSON object."""
    return _EMITTED in context.meta


def one_line(text: str) -> str:
    """Strip the text, and replace newlines and other control characters with spaces."""
    return "".join(c if c.isprintable() else " " for c in text.strip())


def counted(number: int, thing: str, plural: str = "") -> str:
    """Format a number with a singular or plural noun, such as `1 host` or `2 hosts`."""
    return f"{number} {thing if number == 1 else plural or thing + 's'}"


def coloured(stream: TextIO) -> Style:
    """Return the colouring function for a stream. Pipes, files, NO_COLOR and TERM=dumb disable colours."""
    if not stream.isatty() or os.environ.get("NO_COLOR") or os.environ.get("TERM") == "dumb":
        return lambda text, _colour: text
    return lambda text, colour: click.style(text, fg=colour, bold=True)
