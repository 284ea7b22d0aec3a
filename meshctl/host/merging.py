"""Merge similar queries in a batch into one command.

Every role queries its systemd units and files, and starting a process for each query costs more than the query itself.
After a merge, each caller receives the output for all callers. Commands are therefore merged only if their callers pick
entries from the output by name.
"""

from meshctl.host import filing
from meshctl.host.batch import Question

SHOW_UNITS = (
    *("systemctl", "show", "--all", "-p", "Id,ActiveState,UnitFileState,NeedDaemonReload,Job"),
    *("meshctl-nonexistent.service", "--"),
)
"""The command that shows the state of systemd units. The unit names are appended.

Before systemd 257, NeedDaemonReload ignores a drop-in whose directory is missing from systemd's cache of paths
(systemd issue 31752). The search for a unit that does not exist renews that cache.
"""

SHOW_STATES = ("systemctl", "show", "--all", "-p", "Id,ActiveState,UnitFileState,Job", "--")
"""A faster variant of SHOW_UNITS. It omits NeedDaemonReload, which makes systemd search all drop-in directories."""

LONGEST = 50_000
"""The maximum length of a merged command. Linux accepts at least 128 KiB of arguments (execve(2))."""

_COMMANDS = (SHOW_UNITS, SHOW_STATES, tuple(filing.look(())))


def merged(one: Question, other: Question) -> Question | None:
    """Return one query that covers both queries, or None if they cannot be merged."""
    if one.argv[:2] != other.argv[:2] or one.seconds != other.seconds or one.stdin or other.stdin:
        return None
    for command in _COMMANDS:
        operands = _operands(one, command), _operands(other, command)
        if all(operands):
            argv = (*command, *dict.fromkeys((*operands[0], *operands[1])))
            return one._replace(argv=argv) if sum(map(len, argv)) <= LONGEST else None
    return None


def _operands(question: Question, command: tuple[str, ...]) -> tuple[str, ...]:
    """Return the units or paths that a query passes to `command`, or () if the query cannot be merged.

    Queries with wildcards are never merged, because merging could change their result. In systemctl, a wildcard matches
    only loaded units, and systemd loads every unit that is named in the same command.
    """
    things = question.argv[len(command) :]
    return things if question.argv[: len(command)] == command and "*" not in "".join(things) else ()
