# ruff: noqa: ASYNC240  (checking a few local paths takes microseconds; a thread for each would cost more)
"""Manage a separate cgroup for each lab host.

Hosts that share a cgroup see and stop each other's units, because each systemd assumes that it owns the tree.
"""

import os
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from meshctl.lab.errors import LabError
from meshctl.lab.proc import wait_until

_KILL_SECONDS = 20


def hierarchy() -> Path:
    """Return the mount point of cgroup2, which is /sys/fs/cgroup unless the machine also has cgroup v1."""
    for place in mount_points("cgroup2"):
        return place
    raise LabError("no cgroup2 hierarchy is mounted", advice="Mount it as root: mount -t cgroup2 none /sys/fs/cgroup")


def mount_points(kind: str) -> list[Path]:
    """Return the mount points of all file systems of the given type."""
    mounts = (line.split() for line in Path("/proc/self/mounts").read_text().splitlines())
    return [Path(place) for _, place, found, *_ in mounts if found == kind]


def lab_cgroup(lab: str) -> Path:
    """Return the directory that contains the lab's cgroups."""
    return hierarchy() / f"meshctl.{lab}"


def host_cgroup(lab: str, node: str) -> Path:
    """Return the cgroup under which the host's systemd runs."""
    return lab_cgroup(lab) / node


def supervisors_cgroup(lab: str) -> Path:
    """Return the cgroup of the hosts' supervisors, which is outside the login session that started them."""
    return lab_cgroup(lab) / ".supervisors"


def enter(place: Path) -> None:
    """Move this process into the cgroup."""
    place.mkdir(parents=True, exist_ok=True)
    (place / "cgroup.procs").write_text("0")


async def create_host_cgroup(lab: str, node: str) -> Path:
    """Create a new cgroup for the host, with every controller that the machine can delegate.

    A cgroup must not be reused after a write to its cgroup.kill file. Linux (6.18) keeps a kill counter for each
    cgroup. When a process is started directly in a different cgroup than its parent, the kernel kills the process if
    the two counters differ. systemd starts units that way, so a mix of reused and new cgroups would make random units
    receive SIGKILL as they start.
    """
    top = hierarchy()
    place = host_cgroup(lab, node)
    await remove(place)
    place.mkdir(parents=True)
    offered = (top / "cgroup.controllers").read_text().split()
    for level in (top, place.parent):
        for controller in offered:
            _enable_controller(level, controller)
    return place


def _enable_controller(level: Path, controller: str) -> None:
    """Enable a controller for child cgroups if the kernel allows it.

    The kernel refuses a controller that cgroup v1 uses, and refuses the `cpu` controller if real-time tasks exist.
    """
    try:
        (level / "cgroup.subtree_control").write_text(f"+{controller}")
    except OSError:
        return


def processes(place: Path) -> list[int]:
    """Return the PIDs in the cgroup and its descendants, or an empty list if the cgroup does not exist."""
    pids: list[int] = []
    for directory, _, files in os.walk(place):
        if "cgroup.procs" in files:
            pids += _read_pids(Path(directory, "cgroup.procs"))
    return pids


def _read_pids(procs: Path) -> list[int]:
    try:
        return [int(p) for p in procs.read_text().split()]
    except OSError:  # The cgroup was removed after the walk, or is being removed.
        return []


async def kill(place: Path) -> None:
    """Kill everything in the cgroup at once, as a power loss would, and wait until nothing is left."""

    async def empty() -> bool:
        try:
            if "populated 0" in (place / "cgroup.events").read_text():
                return True
            (place / "cgroup.kill").write_text("1")
        except OSError:  # Another process is removing the cgroup.
            return not processes(place)
        return False

    with _holding_mounts(place):
        await wait_until(f"the processes in {place} to exit", _KILL_SECONDS, empty)


@contextmanager
def _holding_mounts(place: Path) -> Iterator[None]:
    """Keep the mount namespaces of a cgroup's processes alive.

    The last process of a namespace unmounts its file systems while it exits. If that is the daemon behind a mapped
    image (`image/rbd.sh`), it waits forever for its own answer.
    """
    with ExitStack() as stack:
        held = set()
        for namespace in (Path(f"/proc/{pid}/ns/mnt") for pid in processes(place)):
            with suppress(OSError):  # The process has exited.
                if (name := namespace.readlink()) not in held:
                    stack.enter_context(namespace.open("rb"))
                    held.add(name)
        yield


async def remove(place: Path) -> None:
    """Kill the cgroup's processes, and remove the cgroup with all its descendants.

    On machines that also have cgroup v1, nspawn copies the tree to the hierarchy `name=systemd`. That copy is also
    removed.
    """
    await kill(place)
    copies = [old / place.relative_to(hierarchy()) for old in mount_points("cgroup")]
    await wait_until(f"{place} to be removed", _KILL_SECONDS, lambda: _remove_trees(place, *copies))


async def _remove_trees(*places: Path) -> bool:
    for place in places:
        for directory, _, _ in os.walk(place, topdown=False):
            try:
                Path(directory).rmdir()
            except FileNotFoundError:
                continue
            except OSError:  # the kernel still counts a dying process
                return False
    return not any(place.exists() for place in places)
