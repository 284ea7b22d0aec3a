"""Find the host's own processes. The host also sees those inside containers, which can give themselves any name.

A process in a container has more than one ID in the line NSpid of its status, which every user may read. LXC's monitor
and QEMU run outside of the container.
"""

import re

from .system import System

_ONE_ID = "'NSpid:.[0-9]*'"
_SEVERAL_IDS = re.compile(rb"^NSpid:\t[0-9]+\t", re.MULTILINE)

COMMAND_LINES = (
    rf"printf '%s/status\n' /proc/[0-9]* | xargs grep -lsx {_ONE_ID} | cut -d/ -f3 | xargs -r ps -ww -o args= -p"
)
"""The shell command that prints the command line of each of the host's own processes."""


def command_lines_of(programs: str) -> str:
    """Return the shell command that prints the command lines of the host's processes with these names for `ps -C`."""
    show = rf"""if grep -qsx {_ONE_ID} "/proc/$pid/status"; then printf '%s\n' "$arguments"; fi"""
    return f"ps -ww -C {programs} -o pid=,args= | while read -r pid arguments; do {show}; done"


def matching(system: System, pattern: str) -> list[int]:
    """Return the IDs of the host's processes whose command lines match a pattern of pgrep."""
    pids = system.run("pgrep", "-f", pattern, check=False).split()
    return [int(pid) for pid in pids if not is_in_container(system, pid)]


def is_in_container(system: System, pid: str) -> bool:
    """Return whether a process is in another PID namespace. One whose status cannot be read counts as the host's."""
    try:
        return bool(_SEVERAL_IDS.search(system.path(f"/proc/{pid}/status").read_bytes()))
    except OSError:
        return False
