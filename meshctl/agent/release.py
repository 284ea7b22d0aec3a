"""Kill instances whose disks another host may have taken over, and close those disks.

An orderly stop would tell Incus that the instance has stopped, and take its network away on the host where it runs now.
"""

import json
import logging
import re
import signal
import sys
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple, TypeVar

from . import host_processes, mount_table
from .system import ANSWER, System

T = TypeVar("T")

CGROUPS = "/sys/fs/cgroup"
_MONITOR = r"\[lxc monitor\] /var/lib/incus/containers "
_QEMU = "^[^ ]*qemu-system[^ ]* .*/run/incus/"
_IMAGE = re.compile("(zombie_)?(container|virtual-machine|custom|image)_")
"""The pattern of the names that Incus gives to RBD images."""

_log = logging.getLogger(__name__)


class Mount(NamedTuple):
    """A line of /proc/mounts."""

    device: str
    place: str
    kind: str


def main(system: System) -> None:
    """Kill all instances that use Ceph, and close their disks. Raises OSError while a disk is still open.

    The kernel closes a disk only when Ceph has answered its pending requests. Incus is frozen meanwhile, because it may
    be starting instances. It is then killed, because it counts their mounts, and without a quorum does not stop.
    """
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # Incus must not stay frozen.
    try:
        system.kill_incus("STOP")
        close_disks(system)
    finally:
        system.kill_incus()
    if left := list_open_disks(system):
        raise OSError(f"disks on Ceph are still open: {', '.join(left)}")


def close_disks(system: System) -> None:
    """Kill all processes that use a volume on Ceph, and unmount and unmap the volumes."""
    containers = containers_on_ceph(system)
    for name in containers:
        sys.stdout.write(f"{name} is stopped: it has disks on Ceph\n")
    try_each(system.kill, machines_on_ceph(system))
    try_each(lambda name: kill_container(system, name), containers)
    volumes = [one for one in reversed(mounts(system)) if is_ceph_volume(one)]
    try_each(system.kill, _holders(system, volumes))
    try_each(lambda one: unmount(system, one), volumes)
    try_each(lambda device: unmap(system, device), _mapped(system))
    unplug(system)
    try_each(_remove_group, system.path(CGROUPS).glob("lxc.payload.*"))


def list_open_disks(system: System) -> list[str]:
    """Return everything through which this host could still write to the disk of an instance on Ceph."""
    # A CephFS that was unmounted lazily keeps its client, with the writes that it has buffered, until they are aborted.
    clients = list(system.path("/sys/class/bdi").glob("ceph-*"))
    table = mount_table.rows(mount_table.read(system, "/proc/1/mountinfo")) if clients else ()
    mounted = {row[2] for row in table if row[row.index("-") + 1] == "ceph"}
    machines = (f"the virtual machine with the process ID {pid}" for pid in machines_on_ceph(system))
    disks = [*_mapped(system).values(), *machines]
    if len(clients) > len(mounted):
        disks.append("CephFS")
    return disks


def running_containers(system: System) -> set[str]:
    """Return the directory names of the containers of Incus that have processes. LXC and LXD name cgroups alike."""
    groups = system.path(CGROUPS).glob("lxc.payload.*")
    populated = {group.name.removeprefix("lxc.payload.") for group in groups if _is_populated(group)}
    listing = system.run("pgrep", "-af", f"^{_MONITOR}", check=False) if populated else ""
    monitors = re.findall(rf"^([0-9]+) {_MONITOR}(\S+)", listing, re.MULTILINE)
    return populated & {name for pid, name in monitors if not host_processes.is_in_container(system, pid)}


def containers_on_ceph(system: System) -> list[str]:
    """Return the directory names of the running containers that have a disk on Ceph."""
    return [name for name in running_containers(system) if _uses_ceph(system, name)]


def kill_container(system: System, name: str) -> None:
    """Kill a container, beginning with its monitor. Its cgroups are removed, or the next start would get other ones."""
    for group in (system.path(f"{CGROUPS}/lxc.{kind}.{name}") for kind in ("monitor", "payload")):
        with suppress(FileNotFoundError):
            (group / "cgroup.kill").write_text("1")
        deadline = system.monotonic() + system.stretched(10)
        while _is_populated(group) and system.monotonic() < deadline:
            system.sleep(0.1)
        try_each(_remove_group, [group])


def close_machine(system: System, name: str) -> None:
    """Kill a virtual machine and its helpers, and unmount and unmap its root disk. `name` is its directory's name."""
    places = re.compile(rf"/var/lib/incus/(storage-pools/[^/]+/virtual-machines|devices)/{re.escape(name)}(/|$)")
    volumes = [one for one in reversed(mounts(system)) if places.match(one.place)]
    try_each(system.kill, host_processes.matching(system, f"{_QEMU}{name}/"))
    try_each(system.kill, _holders(system, volumes))
    try_each(lambda one: unmount(system, one), volumes)
    images = {f"virtual-machine_{name}", f"virtual-machine_{name}.block"}
    try_each(lambda one: unmap(system, one), [device for device, image in _mapped(system).items() if image in images])


def mounts(system: System) -> list[Mount]:
    return [Mount(*row[:3]) for row in mount_table.rows(mount_table.read(system))]


def unmount(system: System, mount: Mount) -> None:
    """Detach a volume without waiting for Ceph."""
    force = ["--force"] if mount.kind == "ceph" else []
    system.run("umount", "--lazy", *force, "--no-canonicalize", mount.place, seconds=ANSWER)


def unmap(system: System, device: str) -> None:
    system.run("rbd", "device", "unmap", "-o", "force", device, seconds=20)


def unplug(system: System) -> None:
    """Delete the ports of killed instances from Open vSwitch. A failure is only logged."""
    try:
        listing = system.run("ovs-vsctl", "--format=json", "--columns=name,error", "list", "Interface", seconds=ANSWER)
        for name in (name for name, error in json.loads(listing)["data"] if "No such device" in str(error)):
            system.run("ovs-vsctl", "--if-exists", "del-port", name, seconds=ANSWER)
    except OSError as error:
        _log.warning("the ports of stopped instances could not be deleted: %s", error)


def try_each(action: Callable[[T], None], items: Iterable[T]) -> None:
    """Run an action on all items at once, and only log failures."""

    def attempt(item: T) -> None:
        try:
            action(item)
        except OSError as error:
            _log.warning("%s: %s", item, error)

    with ThreadPoolExecutor(16) as pool:
        list(pool.map(attempt, items))


def read_if_present(file: Path) -> str:
    """Return the content of a file in /proc or /sys, or "" if its process or cgroup has disappeared."""
    try:
        return file.read_text(errors="replace")
    except OSError:
        return ""


def _is_populated(group: Path) -> bool:
    return "populated 1" in read_if_present(group / "cgroup.events")


def _remove_group(group: Path) -> None:
    if "populated 0" in read_if_present(group / "cgroup.events"):
        for directory in sorted(group.glob("**/"), reverse=True):
            directory.rmdir()


def is_ceph_volume(mount: Mount) -> bool:
    return mount.place.startswith("/var/lib/incus/") and (mount.device.startswith("/dev/rbd") or mount.kind == "ceph")


def _uses_ceph(system: System, container: str) -> bool:
    """Return whether a container has a disk on Ceph. The host's mounts come first, because it can change its own."""
    own = re.compile(rf"/var/lib/incus/(storage-pools/[^/]+/containers|devices)/{re.escape(container)}(/|$)")
    if any(is_ceph_volume(one) and own.match(one.place) for one in mounts(system)):
        return True
    lists = system.path(f"{CGROUPS}/lxc.payload.{container}").rglob("cgroup.procs")
    pids = (pid for file in lists for pid in read_if_present(file).split())
    tables = (read_if_present(system.path(f"/proc/{pid}/mountinfo")) for pid in pids)
    return bool(re.search(r" - (\S+ /dev/rbd|ceph )", next(filter(None, tables), "")))


def machines_on_ceph(system: System) -> list[int]:
    """Return the process IDs of the virtual machines whose QEMU is itself a client of Ceph."""
    pids = host_processes.matching(system, _QEMU)
    threads = {pid: system.path(f"/proc/{pid}/task").glob("*/comm") for pid in pids}
    return [pid for pid, names in threads.items() if "msgr-worker-0\n" in map(read_if_present, names)]


def _mapped(system: System) -> dict[str, str]:
    """Return the names of the RBD images that Incus has mapped, by device. A new machine may not have `rbd` yet."""
    try:
        devices = json.loads(system.run("rbd", "device", "list", "--format", "json"))
    except FileNotFoundError:
        return {}
    return {one["device"]: one["name"] for one in devices if _IMAGE.match(one["name"])}


def _holders(system: System, volumes: Iterable[Mount]) -> set[int]:
    """Return the processes other than Incus that have a file or their directory on one of the volumes.

    swtpm outlives its QEMU, for example. It would keep the kernel's client, which Ceph has banned, and every later
    mapping would fail.
    """
    places = tuple(f"{one.place}/" for one in volumes)
    processes = system.path("/proc").glob("[0-9]*")
    pids = {int(one.name) for one in processes if any(f"{file}/".startswith(places) for file in open_files(one))}
    return pids - {int(system.run("systemctl", "show", "-P", "MainPID", "incus.service"))}


def open_files(process: Path) -> Iterator[Path]:
    """Yield the directory and the files of a process. Only the links are read, because a volume may hang."""
    with suppress(OSError):  # The process has ended.
        for link in (process / "cwd", *(process / "fd").iterdir()):
            with suppress(OSError):  # The file was closed.
                yield link.readlink()
