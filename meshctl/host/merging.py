"""Queries that ask the same of several things are one command where they travel together.

All layers ask for their units and their files, and starting the programs for each costs a host more than their work.
Everybody gets the answer to the whole, so only commands are merged whose readers pick their own part by name.
"""

from meshctl.host import filing
from meshctl.host.batch import Question

SHOW_UNITS = ("systemctl", "show", "--all", "-p", "Id,ActiveState,UnitFileState,NeedDaemonReload,Job", "--")
"""Followed by the names of units."""

SHOW_STATES = ("systemctl", "show", "--all", "-p", "Id,ActiveState,UnitFileState,Job", "--")
"""The same without NeedDaemonReload, for which systemd searches all folders that may have a drop-in."""

LONGEST = 50_000
"""Characters of a merged command; Linux takes 128 KiB of arguments at least (execve(2))."""

_COMMANDS = (SHOW_UNITS, SHOW_STATES, tuple(filing.look(())))


def merged(one: Question, other: Question) -> Question | None:
    """The question that asks both, None when there is none."""
    if one.argv[:2] != other.argv[:2] or one.seconds != other.seconds or one.stdin or other.stdin:
        return None
    for command in _COMMANDS:
        things = _things(one, command), _things(other, command)
        if all(things):
            argv = (*command, *dict.fromkeys((*things[0], *things[1])))
            return one._replace(argv=argv) if sum(map(len, argv)) <= LONGEST else None
    return None


def _things(question: Question, command: tuple[str, ...]) -> tuple[str, ...]:
    """What it asks this command about. Not by a pattern: that is the loaded units, and a name beside it loads one."""
    things = question.argv[len(command) :]
    return things if question.argv[: len(command)] == command and "*" not in "".join(things) else ()
