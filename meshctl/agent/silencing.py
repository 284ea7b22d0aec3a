"""Silence the instances on Ceph of a host that may have been taken over, and let them continue if it has not.

The fence keeps such instances from their disks. Here, they are also kept from the network and from shares, so that no
address has two owners and no share has two writers. Incus is not asked, because it has no quorum.
"""

import json
import re
from collections.abc import Collection, Iterator
from contextlib import suppress
from typing import Any

from . import mount_table, release
from .system import ANSWER, System

RECORD = "/run/meshctl-silenced"
"""The file that exists while instances may be silenced. It lists those that were paused, and outlives the agent."""

_TABLE = {"family": "netdev", "name": "meshctl-silenced"}
_SHARE_KINDS = frozenset({"nfs", "nfs4", "cifs", "smb3"})
_DEVICES = re.compile(r"/var/lib/incus/devices/([^/]+)/")
_INIT = re.compile(r"^NSpid:\t[0-9]+\t1$", re.MULTILINE)
_TAP = re.compile(r"^iff:\t(.+)$", re.MULTILINE)
_MACHINE = re.compile(r"/run/incus/([^/\0]+)/")


def is_active(system: System) -> bool:
    return system.path(RECORD).exists()


def silence(system: System) -> None:
    """Drop all frames of the instances on Ceph, and pause those that can write to a share. This can be repeated."""
    containers, machines = release.containers_on_ceph(system), release.machines_on_ceph(system)
    writers, paused = _share_writers(system), _paused(system)
    to_freeze = [name for name in containers if name in writers and not _is_frozen(system, name)]
    to_stop = [pid for pid in machines if _machine_name(system, pid) in writers]
    _record(system, {*paused["containers"], *to_freeze}, {*paused["machines"], *to_stop})
    for name in to_freeze:
        _set_frozen(system, name, frozen=True)
    for pid in to_stop:
        system.run("kill", "-STOP", str(pid), check=False)
    if taps := sorted({tap for pid in machines for tap in _taps(system, pid)}):
        _drop_frames(system, taps)
    release.try_each(lambda name: _silence_container(system, name), containers)


def resume(system: System) -> None:
    """Undo `silence`. Raises OSError if an instance stays silent, so that the caller tries again."""
    if not is_active(system):
        return
    paused = _paused(system)
    for name in paused["containers"]:
        _set_frozen(system, name, frozen=False)
    for pid in set(paused["machines"]) & set(release.machines_on_ceph(system)):
        system.run("kill", "-CONT", str(pid), check=False)
    _drop_frames(system, [])
    for name in release.containers_on_ceph(system):
        if init := _init_of(system, name):
            _drop_frames(system, [], init)
    system.path(RECORD).unlink()


def resume_after_stop(system: System, service_result: str) -> None:
    """Undo `silence` if an operator has stopped the healing agent, which would otherwise do that.

    After a crash the agent returns. During a shutdown, the instances may already run elsewhere.
    """
    if service_result != "success" or not is_active(system):
        return
    if system.run("systemctl", "is-system-running", check=False).strip() != "stopping":
        resume(system)


def _paused(system: System) -> dict[str, list[Any]]:
    return dict(json.loads(system.read(RECORD) or '{"containers": [], "machines": []}'))


def _record(system: System, containers: Collection[str], machines: Collection[int]) -> None:
    draft = system.path(f"{RECORD}.new")
    draft.write_text(json.dumps({"containers": sorted(containers), "machines": sorted(machines)}))
    draft.replace(system.path(RECORD))


def _share_writers(system: System) -> set[str]:
    """Return the directory names of the instances that have a writable folder of a NAS."""
    rows = mount_table.rows(mount_table.read(system))
    places = (place for _, place, kind, options, *_ in rows if kind in _SHARE_KINDS and "rw" in options.split(","))
    return {found[1] for found in map(_DEVICES.match, places) if found}


def _freezer(name: str) -> str:
    return f"{release.CGROUPS}/lxc.payload.{name}/cgroup.freeze"


def _is_frozen(system: System, name: str) -> bool:
    """Return whether a container is frozen already. One that its owner has paused must stay so."""
    return system.read(_freezer(name)).strip() == "1"


def _set_frozen(system: System, name: str, *, frozen: bool) -> None:
    with suppress(FileNotFoundError):  # The container has stopped.
        system.path(_freezer(name)).write_text("1" if frozen else "0")


def _machine_name(system: System, pid: int) -> str:
    found = _MACHINE.search(release.read_if_present(system.path(f"/proc/{pid}/cmdline")))
    return found[1] if found else ""


def _taps(system: System, pid: int) -> Iterator[str]:
    """Yield the network devices of a QEMU. The character device of a macvtap has the number of its interface."""
    process = system.path(f"/proc/{pid}")
    for info in (process / "fdinfo").glob("*"):
        yield from _TAP.findall(release.read_if_present(info))
    for file in release.open_files(process):
        if re.fullmatch("/dev/tap[0-9]+", str(file)):
            yield from (one.parents[1].name for one in system.path("/sys/class/net").glob(f"*/macvtap/{file.name}"))


def _init_of(system: System, name: str) -> str:
    """Return the process ID of a container's init, or "" if it has stopped."""
    lists = system.path(f"{release.CGROUPS}/lxc.payload.{name}").rglob("cgroup.procs")
    pids = (pid for file in lists for pid in release.read_if_present(file).split())
    return next((pid for pid in pids if _INIT.search(release.read_if_present(system.path(f"/proc/{pid}/status")))), "")


def _silence_container(system: System, name: str) -> None:
    """Drop the frames inside the container's namespace, because a macvlan NIC has no end on the host."""
    if init := _init_of(system, name):
        links = json.loads(system.run(*_entering(init), "ip", "-json", "link", seconds=ANSWER))
        _drop_frames(system, [link["ifname"] for link in links if link["link_type"] != "loopback"], init)


def _entering(init: str) -> list[str]:
    return ["nsenter", "--net", f"--target={init}"] if init else []


def _drop_frames(system: System, devices: Collection[str], init: str = "") -> None:
    """Drop the frames of exactly these devices, on the host or in the namespace of the process `init`.

    The devices keep their carrier, so the guests keep their addresses and routes. The rules are JSON, because a
    container chooses the names of its devices.
    """
    commands: list[object] = [{"add": {"table": _TABLE}}, {"delete": {"table": _TABLE}}]
    if devices:
        commands.append({"add": {"table": _TABLE}})
    for number, device in enumerate(devices):
        for hook in ("ingress", "egress"):
            place = {"family": "netdev", "table": _TABLE["name"], "name": f"{hook}{number}", "dev": device}
            commands.append({"add": {"chain": {**place, "type": "filter", "hook": hook, "prio": 0, "policy": "drop"}}})
    system.run(*_entering(init), "nft", "--json", json.dumps({"nftables": commands}), seconds=ANSWER)
