"""Tell a daemon that is starved by its host from one that is faulty, by what the kernel knows about its waits."""

import re

from meshctl.agent.system import System

_STARVED = 50
"""The percentage of the last ten seconds for which a starved daemon has waited for a resource."""


def is_starved(system: System, unit: str, *resources: str) -> bool:
    """Return whether a unit has mostly waited for "cpu", "memory" or "io". A kernel may lack these figures."""
    try:
        texts = [system.read(f"{_cgroup(system, unit)}/{one}.pressure") for one in resources]
    except OSError:
        return False
    return any(float(share) > _STARVED for share in re.findall(r"some avg10=(\S+)", "".join(texts)))


def _cgroup(system: System, unit: str) -> str:
    """Return the directory of a unit's cgroup. A daemon enters meshctl's slice only when it starts."""
    preferred = f"/sys/fs/cgroup/meshctl.slice/{unit}"
    if system.path(preferred).is_dir():
        return preferred
    template, at, _ = unit.partition("@")
    parent = "system-" + template.replace("-", r"\x2d") + ".slice/" if at else ""
    return f"/sys/fs/cgroup/system.slice/{parent}{unit}"


def waits_in_kernel(system: System, pid: int) -> bool:
    """Return whether a process is in an uninterruptible sleep. Its successor would wait for the same thing."""
    return system.read(f"/proc/{pid}/stat").rpartition(") ")[2].startswith("D")
