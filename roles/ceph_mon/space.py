"""Check the free space for a monitor's store. A monitor stops itself when its file system is nearly full."""

from collections.abc import Iterator
from dataclasses import dataclass

from meshctl.contract.role import Problem
from meshctl.host.base import Host
from meshctl.services.parsing import parse_output, parser

WARNING, CRITICAL = 30, 5
"""The free space in percent at which a monitor warns (mon_data_avail_warn) and stops (mon_data_avail_crit)."""

_STORE = "/var/lib/ceph/mon"
_USUAL = (
    *("/var/log", "/var/cache", "/var/lib/ceph", "/var/lib/incus", "/var/lib/docker", "/var/lib/libvirt", "/var/crash"),
    *("/home", "/root", "/srv", "/opt", "/usr"),
)
# `du` runs only if space is low, and for two seconds at most. It prints each directory as soon as it is measured.
_SCRIPT = """
store=$1 limit=$2
shift 2
set -- $(df -Pk -- "$store" | tail -n 1) "$@"
size=$2 free=$4 at=$6
shift 6
echo "$size $free $at"
[ $((100 * free / size)) -lt "$limit" ] || exit 0
for path; do [ ! -d "$path" ] || [ -L "$path" ] || echo "$path"; done |
    timeout $((2 * ${MESHCTL_SLOW:-1})) xargs du -xsk -- 2>/dev/null | sort -rn
exit 0
"""


_LARGE_KB = 100_000
"""The size in kB above which a directory is reported as large."""


@dataclass(frozen=True, slots=True)
class DiskSpace:
    """The size and free space in kB of a monitor's file system, with the largest directories if space is low."""

    at: str
    size: int
    free: int
    largest: tuple[tuple[int, str], ...] = ()

    @property
    def share(self) -> int:
        """The free space in percent."""
        return 100 * self.free // self.size


async def read_space(host: Host) -> DiskSpace:
    """Query the free space of the file system that holds the monitor's store."""
    argv = ["sh", "-c", _SCRIPT, "sh", _STORE, str(WARNING), *_USUAL]
    return parse_output(host.name, argv, parse, (await host.query(argv)).stdout)


@parser
def parse(output: str) -> DiskSpace:
    """Parse one line with the size, the free kB and the mount point, followed by the output of `du`."""
    first, *rest = output.splitlines()
    size, free, at = first.split(maxsplit=2)
    sizes = (line.split(maxsplit=1) for line in rest)
    return DiskSpace(at, int(size), int(free), tuple((int(kilobytes), path) for kilobytes, path in sizes)[:3])


def space_problems(host: str, seen: DiskSpace, warning: int = WARNING) -> Iterator[Problem]:
    """Yield a problem if the free space is below `warning` percent, the threshold at which Ceph warns."""
    if seen.share >= warning:
        return
    largest = ", ".join(f"{path} {kilobytes / 1e6:.1f} GB" for kilobytes, path in seen.largest if kilobytes > _LARGE_KB)
    urgent = seen.share <= CRITICAL
    yield Problem(
        host,
        f"only {seen.share} % is free on {seen.at}, which holds the monitor's store",
        f"{CRITICAL if urgent else warning} % or more",
        f"{seen.free / 1e6:.1f} GB free" + (f"; largest directories: {largest}" if largest else ""),
        f"df -h {_STORE}",
        f"Free some disk space{' at once' if urgent else ''}. The monitor stops itself below {CRITICAL} % free space.",
    )
