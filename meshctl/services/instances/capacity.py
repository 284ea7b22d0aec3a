"""How much memory a host has for instances, and whether it can run virtual machines.

Each host publishes this in its member configuration in Incus, so it is known also after the host was lost.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass, field

KEY = "user.meshctl.host"
"""The key of the member configuration. Its value is `NAME=VALUE` pairs, separated by spaces."""

MIB, GIB = 1 << 20, 1 << 30

ADVISED_OSD_MEMORY = 2 * GIB
"""Below this an OSD is likely to be very slow
(https://docs.ceph.com/en/reef/start/hardware-recommendations/#memory)."""

_USED = "used:"
_SIZE = re.compile(r"(\d+) ?(?:([kKMGTPE])(i?)B|B?)")


@dataclass(frozen=True)
class Capacity:
    """What a host has published about itself. Sizes are bytes."""

    total: int
    reserved: int
    """The memory of the system and of the cluster's daemons, Ceph's included."""
    runs_vms: bool = True
    vendor: str = ""
    """The vendor of the CPU. Live migration needs the same one on both hosts."""
    used: Mapping[str, int] = field(default_factory=dict)
    """The memory that running containers use, by the names of their directories."""

    def __str__(self) -> str:
        own = {"total": self.total, "reserved": self.reserved, "vms": int(self.runs_vms), "vendor": self.vendor}
        used = {f"{_USED}{name}": size for name, size in sorted(self.used.items())}
        return " ".join(f"{name}={value}" for name, value in {**own, **used}.items())

    @property
    def available(self) -> int:
        """The memory that instances may use."""
        return max(0, self.total - self.reserved)


def published(text: str) -> Capacity | None:
    """Parse the value of KEY. Return None when the host has published nothing, or something else is stored there."""
    pairs = dict(word.rpartition("=")[::2] for word in text.split())
    try:
        used = {name.removeprefix(_USED): int(size) for name, size in pairs.items() if name.startswith(_USED)}
        return Capacity(int(pairs["total"]), int(pairs["reserved"]), pairs["vms"] == "1", pairs["vendor"], used)
    except (KeyError, ValueError):
        return None


@dataclass(frozen=True)
class Reservation:
    """The memory that a host keeps from instances, as far as the topology determines it."""

    fixed: int
    automatic_osds: int = 0
    """The number of OSDs whose memory target follows from the host's memory."""

    def of(self, total: int) -> int:
        """Return the bytes reserved on a host with this much memory."""
        osds = self.automatic_osds
        return self.fixed + (osds * osd_memory_target(total, osds) if osds else 0)


def osd_memory_target(total: int, osds_on_host: int) -> int:
    """Return a fifth of the host's memory, shared by its OSDs, in whole 128 MiB: the kernel's share varies a little.

    It is ADVISED_OSD_MEMORY where a third of the memory has room for that, and never less than Ceph's minimum of
    896 MiB (osd_memory_target in `ceph config help`).
    """
    step, share = 128 * MIB, total // osds_on_host
    least = ADVISED_OSD_MEMORY if share // 3 >= ADVISED_OSD_MEMORY else 7 * step
    return max(least, share // 5 // step * step)


def limit_in_bytes(limit: str, total: int) -> int:
    """Convert a value of `limits.memory`. A percentage refers to `total`. An empty or unknown value gives 0."""
    if limit.endswith("%") and limit[:-1].isdigit():
        return total * int(limit[:-1]) // 100
    found = _SIZE.fullmatch(limit)
    if not found:
        return 0
    exponent = "KMGTPE".index(found[2].upper()) + 1 if found[2] else 0
    return int(int(found[1]) * (1024 if found[3] else 1000) ** exponent)


def shown(size: int) -> str:
    """Format a size for people."""
    return f"{size / GIB:.1f} GiB" if size >= GIB else f"{-(-size // MIB)} MiB"
