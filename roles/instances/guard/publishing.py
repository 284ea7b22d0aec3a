# ruff: noqa: S608  (the values in SQL statements are hex-encoded)
"""Publish this host's memory capacity in the Incus database, and keep the value up to date."""

import re
from pathlib import Path

from meshctl.services.instances import capacity, marks
from meshctl.services.instances.capacity import Capacity, Reservation
from meshctl.services.instances.marks import literal
from meshctl.services.onhost import Daemons

_CGROUPS = Path("/sys/fs/cgroup")
_STEP = 64 * capacity.MIB
"""The unit to which memory usage is rounded up, so that small changes do not cause database writes."""

# This selects obsolete failure marks: the instance failed to start, but a user has started it since.
_STARTED = f"""instances_config WHERE key = '{marks.START}' AND value = '{marks.FAILED}'
AND instance_id IN (SELECT instance_id FROM instances_config WHERE key = '{marks.POWER}' AND value = 'RUNNING')"""


def measure_capacity(reservation: Reservation, *, runs_vms: bool) -> Capacity:
    """Return this host's current memory, memory usage, CPU and support for virtual machines."""
    total = int(Path("/proc/meminfo").read_text().split()[1]) * 1024
    vendor = re.search(r"^(?:vendor_id|CPU implementer)\s*: *(\S+)", Path("/proc/cpuinfo").read_text(), re.MULTILINE)
    used, threads = container_memory(_CGROUPS), len(list(Path("/").glob(capacity.THREADS)))
    return Capacity(total, reservation.of(total), runs_vms, vendor[1] if vendor else "", used, threads)


def container_memory(cgroups: Path) -> dict[str, int]:
    """Return the amount of unreclaimable memory that each running container uses, in bytes."""
    used = {}
    for file in cgroups.glob("lxc.payload.*/memory.stat"):
        values = dict(line.split() for line in file.read_text().splitlines())
        size = sum(int(values.get(key, 0)) for key in ("anon", "shmem", "slab_unreclaimable"))
        used[file.parent.name.removeprefix("lxc.payload.")] = -(-size // _STEP) * _STEP
    return used


def publish(daemons: Daemons, name: str, reservation: Reservation) -> None:
    """Write the capacity of the member `name` to the Incus database if it has changed."""
    drivers = daemons.incus("GET", "/1.0", seconds=60)["environment"]["driver"]
    now, node = (
        measure_capacity(reservation, runs_vms="qemu" in drivers),
        f"SELECT id FROM nodes WHERE name = {literal(name)}",
    )
    stored, started = daemons.sql(
        f"SELECT value FROM nodes_config WHERE node_id = ({node}) AND key = '{capacity.KEY}'",
        f"SELECT instance_id FROM {_STARTED}",
    )
    if not stored or stored[0][0] != str(now):
        values = f"SELECT id, '{capacity.KEY}', {literal(str(now))} FROM ({node})"
        daemons.sql(f"INSERT OR REPLACE INTO nodes_config (node_id, key, value) {values}")
    if started:
        daemons.sql(f"DELETE FROM {_STARTED}")
