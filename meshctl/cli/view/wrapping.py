"""Wrap text for a terminal, at spaces only and never inside a command.

A word or command that is wider than the terminal gets a line of its own. The terminal then folds that line without
inserting a newline, so it can still be copied. Output that goes to a pipe or a file is not wrapped.
"""

import os
import re
import sys
from collections.abc import Iterable, Iterator
from typing import TextIO

import click

from meshctl.cli.view.output import one_line

_PROGRAMS = (
    "apt|apt-get|ceph|chmod|chown|chronyc|dpkg|ethtool|incus|ip|journalctl|modprobe|nft|ov[ns]-[a-z]+ctl|rbd|rclone|rm"
    "|ssh|ssh-[a-z-]+|sudo|sysctl|systemctl|vagrant|vtysh|date|dd|du|wipefs"
)
_MESHCTL = r"meshctl (?!(?:[a-z]+ed|did|kept|let) )(?:[a-z-]+ ){0,3}(?:-|'|\S*[./]\w|\S+$)"
"""The pattern that distinguishes a meshctl command line from a sentence that starts with "meshctl".

In a command line, at most three words come before an option, a path or the last word, and the first one is not
in the past tense.
"""
_UNQUOTED_COMMAND = rf"(?:^|(?<=: ))(?=(?:{_PROGRAMS}) (?!on |is | )|{_MESHCTL})"
"""The pattern for the start of a shell command that has no backticks and begins a text or follows a colon."""
_INLINE_COMMAND = rf"(?<=[Rr]un )(?:{_PROGRAMS}|meshctl) .*?(?:[.,;](?= )|(?= (?:to|for|on|and|there) )|$)"
"""The pattern for a command without backticks inside a sentence, as in "Run ceph osd tree to see the OSDs"."""
_UNBREAKABLE = re.compile(rf"( *)({_INLINE_COMMAND}|{_UNQUOTED_COMMAND}.*?(?:\.(?= [A-Z])|$)|(?:`[^`]*`|[^ ])+)")
"""The pattern for text that must stay on one line, which is a word or a whole command, with its leading spaces."""
_LABEL = re.compile(r" *(?:\S.{0,30}  +(?=\S)|(?:(?:\x1b\[\d+m)*\w{1,9}:(?:\x1b\[0m)?|\d+\.|\*) +)?")
"""The pattern for a line's label: leading table cells, a prefix such as `note:`, or a list marker.

When the line is wrapped, its continuation lines are indented by the width of the label.
"""
_MIN_TEXT_WIDTH = 24


class Verbatim(str):
    """A line that must not be wrapped, such as a command or a line of a diff."""

    __slots__ = ()


def terminal_width(stream: TextIO | None) -> int | None:
    """Return the width of the stream's terminal, or None if it has none. $COLUMNS overrides the width."""
    if stream is None or not stream.isatty():
        return None
    if (configured := os.environ.get("COLUMNS", "")).isdecimal():
        return int(configured) or None
    try:
        return os.get_terminal_size(stream.fileno()).columns or None
    except OSError:
        return None


def echo(text: str, *, err: bool = False) -> None:
    """Print text for the operator, wrapped to the width of the terminal."""
    echo_lines([text], err=err)


def echo_lines(lines: Iterable[str], *, err: bool = False) -> None:
    """Print lines for the operator, wrapped to the width of the terminal."""
    text = wrap_lines(lines, terminal_width(sys.stderr if err else sys.stdout))
    # The live progress display replaces sys.stderr to print above its table. click's own stream would bypass it.
    is_redirected = err and hasattr(sys.stderr, "rich_proxied_file")
    click.echo(text, file=sys.stderr if is_redirected else None, err=err)


def wrap_prompt(question: str) -> str:
    """Wrap a question for standard error, leaving room for `[y/N]: ` and a short answer."""
    columns = terminal_width(sys.stderr)
    return wrap_lines([question], columns and columns - len(" [y/N]: yes"))


def wrap_lines(lines: Iterable[str], columns: int | None) -> str:
    """Join lines into one text, wrapping each line that is too wide and is not Verbatim."""
    return "\n".join(
        text if isinstance(text, Verbatim) else "\n".join(_wrap_line(line, columns) for line in text.split("\n"))
        for text in lines
    )


def hanging(label: str, text: str, columns: int | None) -> Iterator[str]:
    """Yield the label followed by the text, with continuation lines indented past the label."""
    return _fill(label, one_line(text), columns)


def shorten(text: str, columns: int) -> str:
    """Shorten text to one line by dropping whole words and commands from its end."""
    text = one_line(text)
    return text if len(text) <= columns else f"{next(_fill('', text, columns - len(' ...')))} ..."


def field_line(name: str, text: str, *, continued: bool = False) -> str:
    """Format one field of a problem, such as `expected` or `advice`. The `command` field is never wrapped."""
    label = "" if continued else f"{name}:"
    line = f"  {label:<9} {one_line(text)}"
    return Verbatim(line) if name == "command" else line


def _wrap_line(line: str, columns: int | None) -> str:
    if not columns or _visible_width(line) <= columns:
        return line
    match = _LABEL.match(line)
    label = match[0] if match and "`" not in match[0] else ""
    return "\n".join(_fill(label, line[len(label) :], columns))


def _fill(label: str, text: str, columns: int | None) -> Iterator[str]:
    if not columns:
        yield (label + text).rstrip()
        return
    indent = _visible_width(label) if _visible_width(label) <= columns - _MIN_TEXT_WIDTH else 4
    line = label
    for spaces, word in _UNBREAKABLE.findall(text):
        if _visible_width(line + spaces + word) <= columns:
            line += spaces + word
            continue
        if line.strip():
            yield line.rstrip()
        spare = columns - _visible_width(word)
        line = " " * (spare if 0 <= spare < indent else indent) + word  # Indent less if the word then fits.
    yield line.rstrip()


def _visible_width(text: str) -> int:
    return len(click.unstyle(text))
