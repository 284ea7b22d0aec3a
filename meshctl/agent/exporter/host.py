"""Metrics for Incus, meshctl, the UPS, certificates and DNS on this host."""

import os
import ssl
from collections.abc import Iterator
from contextlib import suppress

from meshctl.agent import database, reserved
from meshctl.agent.healing import states
from meshctl.agent.instances import conflicts, crashes, expected, marks, moving, mtu, placement, readiness
from meshctl.agent.instances.inventory import Instance
from meshctl.agent.observer import guest_disks, guests, record
from meshctl.agent.system import System

from .sample import Settings, sample

_STATES = ("normal", "pending", "evacuated", "evacuated", "evacuated")
"""The member states, indexed by their number in the Incus database. The last two are transitional states."""


def incus(settings: Settings, system: System) -> Iterator[str]:
    """Report the state and instance count of every Incus cluster member.

    Each host reports on all members, because a member that is down for maintenance cannot report on itself.
    """
    members, counts = system.sql(database.HEARTBEATS, database.INSTANCE_COUNTS)
    rows = {name: (_STATES[state], dict(counts).get(name, 0)) for name, _, _, state, *_ in members}
    for name, (state, count) in {settings["host"]: ("pending", 0), **rows}.items():
        yield sample("incus_member", 1, host=name, state=state)
        yield sample("incus_instances", count, host=name)


def instances(settings: Settings, system: System) -> Iterator[str]:
    """Report metrics about instances and failover capacity.

    The metrics show how much memory the cluster would lack if a given host failed. They also show which instances are
    running, which should be running but are not, and which have too large an MTU.
    """
    found = moving.read_inventory(system)
    for name in found.members if placement.could_lose_a_host(found) else ():
        yield sample("memory_missing_bytes", placement.shortfall(found, [name]).missing, host=name)
    stranded = [one for one in placement.stranded(found) if placement.not_healed_because(one, found)]
    failed = [one for one in found.instances if one.config.get(marks.START) == marks.FAILED and not one.running]
    for one in (*stranded, *failed):
        yield sample("instance_not_started", 1, **_labels(one))
    for one in filter(crashes.record_of, found.instances):
        yield sample("instance_crashed", 1, name=one)
        yield sample("crashed_instance_down", crashes.is_down(one), **_labels(one))
    for one, _ in conflicts.of_running(found):
        yield sample("instance_duplicate_address", 1, name=one)
    running = system.run("sh", "-c", expected.PROCESSES).split()
    for one in (one for one in found.instances if one.member == settings["host"] and one.running):
        yield sample("instance_running", 1, name=one)
    failed_at_boot = [row[0] for row in system.sql(database.FAILED_AT_BOOT)[0]]
    for one in expected.missing(found, [settings["host"]], running, failed_at_boot):
        yield sample("instance_not_running", 1, **_labels(one))
    for one, size in mtu.instances(found, mtu.ports(system.run(*mtu.command(settings["mtu"])))):
        yield sample("instance_oversized_mtu", size, name=one)


def _labels(one: Instance) -> dict[str, str]:
    """Return the labels of an instance that is down. A tenant can cause that at will, so it is no critical alert."""
    return {"name": str(one), "tenant": one.tenant} if one.restricted else {"name": str(one)}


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


def start_needs(settings: Settings, system: System) -> Iterator[str]:
    """Report whether this host has each thing that the start of an instance needs."""
    for need in readiness.needs(settings["pool"], "") if settings["pool"] else ():
        yield sample("start_need_met", not system.run("sh", "-c", need.command), need=need.name)


def ups(settings: Settings, system: System) -> Iterator[str]:
    """Report the status of the UPS, if one is configured."""
    if address := settings["ups"]:
        flags = system.run("upsc", address, "ups.status").split()
        yield sample("ups_on_battery", "OB" in flags)
        yield sample("ups_battery_worn", "RB" in flags)


def own(settings: Settings, system: System) -> Iterator[str]:
    """Report meshctl's cluster lock, the automatic failover state and free disk space.

    New alerts are suppressed for what a meshctl command is changing. This collector runs at every scrape, so that
    Prometheus learns of the lock before it sees any change that the command makes.
    """
    reservations = system.reservations()
    yield sample("locked", reserved.affect_daemons(reservations))
    yield sample("cluster_reserved", reserved.CLUSTER in reservations)
    for name in reserved.hosts(reservations):
        yield sample("host_reserved", 1, host=name)
    if settings["heals"]:
        alive = system.path(states.ALIVE)
        old = alive.exists() and system.date() - alive.stat().st_mtime > system.stretched(states.OLD)
        yield sample("healing", 1, state=states.Report.parse(system.read(states.FILE), old=old).state)
    for path in {system.path(path).stat().st_dev: path for path in ("/var/lib/incus", "/var/lib/ceph", "/")}.values():
        space = os.statvfs(system.path(path))
        yield sample("free_ratio", space.f_bavail / space.f_blocks, path=path)


def certificates(settings: Settings, system: System) -> Iterator[str]:
    """Report the expiry time of each certificate."""
    for path in settings["certificates"]:
        end = system.run("openssl", "x509", "-noout", "-enddate", "-in", path).strip().removeprefix("notAfter=")
        yield sample("certificate_end_timestamp_seconds", ssl.cert_time_to_seconds(end), path=path)


def names(_settings: Settings, system: System) -> Iterator[str]:
    """Report the duration of a DNS lookup. A working resolver rejects `.invalid` names immediately (RFC 6761)."""
    began = system.monotonic()
    with suppress(TimeoutError):
        system.run("getent", "ahosts", "meshctl.invalid", seconds=4, check=False)
    yield sample("dns_seconds", system.monotonic() - began)
