"""Metrics for the Ceph cluster and for this host's disks."""

import json
from collections.abc import Iterator

from meshctl.agent import backup_state, release
from meshctl.agent.smart import health
from meshctl.agent.system import TIMERS, System

from .sample import Settings, sample

_CEPH_COMMANDS = (
    {"prefix": "status"},
    {"prefix": "osd tree"},
    {"prefix": "osd dump", "keep": ["flags"]},
    {"prefix": "config-key dump", "key": TIMERS},
)
_FIGURES = {
    "bytes_used": "used_bytes",
    "bytes_total": "size_bytes",
    "read_bytes_sec": "read_bytes_per_second",
    "write_bytes_sec": "written_bytes_per_second",
}
_SMART = ("smartctl", "--json=c", "--nocheck=standby", "-H", "-A")


def ceph(settings: Settings, system: System) -> Iterator[str]:
    """Report Ceph's health, usage and OSD states, and the results of meshctl's scheduled jobs.

    The data comes directly from the Ceph monitors. The Ceph manager's own exporter is not used, because it needs more
    resources than this whole program and stops when the manager's host fails.
    """
    if not settings["watches"]:
        return
    status, tree, osdmap, timers = system.ceph(*({**one, "format": "json"} for one in _CEPH_COMMANDS))
    for name, check in status["health"]["checks"].items():
        yield sample("ceph_check", not check["muted"] and check.get("severity") != "HEALTH_OK", check=name)
    for key, name in _FIGURES.items():
        yield sample(f"ceph_{name}", status["pgmap"].get(key, 0))
    for group in status["pgmap"]["pgs_by_state"]:
        yield sample("ceph_placement_groups", group["count"], state=group["state_name"])
    yield sample("ceph_paused", "pause" in osdmap["flags"])
    hosts = {osd: one["name"] for one in tree["nodes"] if one["type"] == "host" for osd in one["children"]}
    for osd in (one for one in tree["nodes"] if one["type"] == "osd"):
        yield sample("ceph_osd_up", osd["status"] == "up", osd=osd["name"], host=hosts.get(osd["id"], "no host"))
    yield from _scheduled_jobs(settings.get("repositories", {}), timers, system)


def _scheduled_jobs(repositories: Settings, timers: dict[str, str], system: System) -> Iterator[str]:
    """Report the timers. `repositories` has the key and the highest age of a backup, by timer."""
    stored, running = backup_state.states(system.ceph(backup_state.DUMP)[0]) if repositories else {}, {}
    for timer, (key, oldest) in repositories.items():
        state = stored.get(key, backup_state.BackupState())
        running[timer], guests = state.running_until, ", ".join(state.outdated(system.date(), oldest))
        yield sample("backup_outdated", bool(guests), timer=timer, guests=guests)
    for key, value in timers.items():
        record, timer = json.loads(value), key.removeprefix(TIMERS)
        yield sample("timer_due_timestamp_seconds", max(record["due"], running.get(timer, 0)), timer=timer)
        yield sample("timer_failed", bool(record["failure"]), timer=timer, why=record["failure"])


def ceph_clients(_settings: Settings, system: System) -> Iterator[str]:
    """Report whether Ceph has blocked one of the kernel's RBD or CephFS clients."""
    addresses = {file.read_text().strip() for file in system.path("/").glob("sys/bus/rbd/devices/*/client_addr")}
    if addresses:
        (osdmap,) = system.ceph({"prefix": "osd dump", "format": "json", "keep": ["blocklist"]})
        yield sample("ceph_client_blocked", not addresses.isdisjoint(osdmap["blocklist"]), kind="RBD")
    if evicted := [_is_evicted(system, one.place) for one in release.mounts(system) if one.kind == "ceph"]:
        yield sample("ceph_client_blocked", any(evicted), kind="CephFS")


def _is_evicted(system: System, mount_point: str) -> bool:
    """Return whether a CephFS client is evicted. It then answers at once, while others hang as long as Ceph is down."""
    try:
        system.run("env", "LC_ALL=C", "stat", mount_point, seconds=2)
    except OSError as error:
        return "Permission denied" in str(error)
    return False


def smart(settings: Settings, system: System) -> Iterator[str]:
    """Report the SMART health of each disk, if smartmontools is installed."""
    for disk in settings["disks"] if system.path("/usr/sbin/smartctl").exists() else ():
        report = json.loads(system.run(*_SMART, disk, check=False) or "{}")
        yield sample("disk_failing", bool(health(report).faults), disk=disk)
