"""The files that the topology names."""

import stat
from collections.abc import Iterator

from meshctl.topology.lint.rules import Hit, Severity, rule
from meshctl.topology.model import Topology
from meshctl.topology.named_files import named_files


@rule(Severity.WARNING)
def named_file(topology: Topology) -> Iterator[Hit]:
    """The files with images and secrets exist, and only their owner can read the secrets.

    A bootstrap that needs a missing file is refused. Other users of this machine could read a password.
    """
    for one in named_files(topology):
        try:
            mode = stat.S_IMODE(one.path.stat().st_mode)
        except OSError as error:
            yield one.where, f"{one.path}: {error.strerror}"
        else:
            if one.secret and mode & (stat.S_IRWXG | stat.S_IRWXO):
                yield one.where, f"{one.path} has mode {mode:04o}; run `chmod 600` on it"
