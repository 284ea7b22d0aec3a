"""Publish this host's memory capacity in the Incus database, and keep the value up to date."""

import re
import zlib
from dataclasses import replace
from pathlib import Path

from meshctl.agent import database
from meshctl.agent.instances import capacity, expected, moving
from meshctl.agent.instances.capacity import Capacity, Reservation
from meshctl.agent.observer.connections import cut_off_networks
from meshctl.agent.system import System

_STEP = 64 * capacity.MIB
"""The unit to which memory usage is rounded up, so that small changes do not cause database writes."""


def measure_capacity(system: System, reservation: Reservation, *, runs_vms: bool) -> Capacity:
    """Return this host's current memory, memory usage, CPU and support for virtual machines."""
    total = int(system.path("/proc/meminfo").read_text().split()[1]) * 1024
    first_cpu = system.path("/proc/cpuinfo").read_text().partition("\n\n")[0]
    cpu = dict(re.findall(r"(?m)^(.*?)[ \t]*: *(.*)", first_cpu))
    used, threads = container_memory(system.path("/sys/fs/cgroup")), len(list(system.path("/").glob(capacity.THREADS)))
    return Capacity(
        total,
        reservation.of(total),
        runs_vms,
        vendor=cpu.get("vendor_id") or cpu.get("CPU implementer", ""),
        used=used,
        threads=threads,
        model=_checksum(re.findall(r"(?m)^(?:model name|flags).*", first_cpu)),
        processor=_checksum([cpu[key] for key in ("cpu family", "model", "model name") if key in cpu]),
        flags=frozenset(cpu.get("flags", "").split()),
    )


def _checksum(lines: list[str]) -> str:
    return f"{zlib.crc32(str(lines).encode()):x}" if lines else ""


def container_memory(cgroups: Path) -> dict[str, int]:
    """Return the amount of unreclaimable memory that each running container uses, in bytes."""
    used = {}
    for file in cgroups.glob("lxc.payload.*/memory.stat"):
        values = dict(line.split() for line in file.read_text().splitlines())
        size = sum(int(values.get(key, 0)) for key in ("anon", "shmem", "slab_unreclaimable"))
        used[file.parent.name.removeprefix("lxc.payload.")] = -(-size // _STEP) * _STEP
    return used


def with_tenants(system: System, name: str, measured: Capacity) -> Capacity:
    """Add which of the tenants' instances have processes on the member `name`.

    The starts are read before the processes, so that a start in between counts as a later one.
    """
    tenants = [one for one in moving.read_inventory(system).on(name) if one.restricted]
    if not tenants:
        return measured
    running = frozenset(system.run("sh", "-c", expected.PROCESSES).split()) & {one.directory for one in tenants}
    return replace(measured, tenants_running=running, tenants_checked=max(one.last_start for one in tenants))


def publish(system: System, name: str, reservation: Reservation, *, ready: bool = True) -> Capacity:
    """Write the capacity of the member `name` to the Incus database if it has changed, and return it."""
    drivers = system.incus("GET", "/1.0", seconds=60)["environment"]["driver"]
    now = replace(measure_capacity(system, reservation, runs_vms="qemu" in drivers), ready=ready)
    now = with_tenants(system, name, replace(now, cut_off=cut_off_networks(system)))
    stored, started = system.sql(database.member_keys(capacity.KEY), database.OBSOLETE_FAILURES)
    if not any((member, value) == (name, str(now)) for member, value, _ in stored):
        system.sql(database.set_member_key(name, capacity.KEY, str(now)))
    if started:
        system.sql(database.FORGET_FAILURES)
    return now
