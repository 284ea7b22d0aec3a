"""Read the kernel's tables of mounts, whose paths contain the names of volumes.

Incus 6.0 accepts every character but "/" in such a name. The kernel escapes spaces, tabs, newlines and backslashes, and
leaves other white space as it is. The tables must therefore be read without converting line ends, and be split only
at spaces and newlines.
"""

import re

from .system import System

_ESCAPE = re.compile(r"\\([0-3][0-7]{2})")


def read(system: System, name: str = "/proc/self/mounts") -> str:
    """Return the text of a table."""
    return system.path(name).read_bytes().decode(errors="surrogateescape")


def rows(table: str) -> list[list[str]]:
    """Return the fields of each line of a `mounts` or `mountinfo` file, with the escapes decoded."""
    return [[_decoded(field) for field in line.split(" ")] for line in table.split("\n") if line]


def _decoded(field: str) -> str:
    return _ESCAPE.sub(lambda escape: chr(int(escape[1], 8)), field)
