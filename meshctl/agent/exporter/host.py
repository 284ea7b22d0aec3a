"""Metrics for Incus, the observer, meshctl's runs and the UPS on this host."""

import os
from collections.abc import Iterator

from meshctl.agent import database, reserved
from meshctl.agent.instances import moving
from meshctl.agent.observer import guest_disks, guests, record
from meshctl.agent.system import System

from .sample import Settings, sample

_STATES = ("normal", "pending", "evacuated", "evacuated", "evacuated")
"""The member states, indexed by their number in the Incus database. The last two are transitional states."""


def incus(_settings: Settings, system: System) -> Iterator[str]:
    """Report the state and instance count of every Incus cluster member.

    Each host reports on all members, because a member that is down for maintenance cannot report on itself.
    """
    members, counts = system.sql(database.HEARTBEATS, database.INSTANCE_COUNTS)
    for name, _, _, state, *_ in members:
        yield sample("incus_member", 1, host=name, state=_STATES[state])
        yield sample("incus_instances", dict(counts).get(name, 0), host=name)


def instances(settings: Settings, system: System) -> Iterator[str]:
    """Report the instances that run on this host."""
    for instance in moving.read_inventory(system).instances:
        if instance.member == settings["host"] and instance.running:
            yield sample("instance_running", 1, name=instance)


def observations(_settings: Settings, system: System) -> Iterator[str]:
    """Report the observer's record, from which `status` takes the same faults."""
    found = record.current(system)
    yield sample("observer_silent", not found and system.path(f"/etc/systemd/system/{record.UNIT}").exists())
    if not found:
        return
    for fault in found.faults:
        yield sample("fault", 1, issue=fault.issue, part=fault.part)
        if fault.issue == guests.DISCONNECTED:
            yield sample("instance_disconnected", 1, name=fault.part)
    for usage in found.figures.get(guest_disks.FIGURE, ()):
        yield sample("instance_disk_full", 1, name=usage["instance"])
    if "write_seconds" in found.figures:
        yield sample("write_seconds", found.figures["write_seconds"])
    for osd, seconds in found.figures.get("osd_seconds", {}).items():
        yield sample("osd_commit_seconds", seconds, osd=f"osd.{osd}")


def ups(settings: Settings, system: System) -> Iterator[str]:
    """Report the status of the UPS, if one is configured."""
    if address := settings["ups"]:
        flags = system.run("upsc", address, "ups.status").split()
        yield sample("ups_on_battery", "OB" in flags)
        yield sample("ups_battery_worn", "RB" in flags)


def own(_settings: Settings, system: System) -> Iterator[str]:
    """Report meshctl's cluster lock and the free disk space.

    New alerts are suppressed for what a meshctl command is changing. This collector runs at every scrape, so that
    Prometheus learns of the lock before it sees any change that the command makes.
    """
    reservations = system.reservations()
    yield sample("locked", reserved.affect_daemons(reservations))
    yield sample("cluster_reserved", reserved.CLUSTER in reservations)
    for name in reserved.hosts(reservations):
        yield sample("host_reserved", 1, host=name)
    for path in {system.path(path).stat().st_dev: path for path in ("/var/lib/incus", "/var/lib/ceph", "/")}.values():
        space = os.statvfs(system.path(path))
        yield sample("free_ratio", space.f_bavail / space.f_blocks, path=path)
