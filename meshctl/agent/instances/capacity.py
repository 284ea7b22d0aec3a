"""Describe how much memory a host has for instances, and whether it can run virtual machines.

Each host publishes its capacity in its Incus member configuration, so the data remains available if the host fails.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass, field

from . import keys

KEY = "user.meshctl.host"
"""The member configuration key that holds a host's capacity, as space-separated `NAME=VALUE` pairs."""

MIB, GIB = 1 << 20, 1 << 30

ADVISED_OSD_MEMORY = 2 * GIB
"""The memory below which an OSD is likely to be very slow.

See https://docs.ceph.com/en/reef/start/hardware-recommendations/#memory.
"""

MOST_HOTPLUG_CPUS = 64
"""The limit of Incus for the CPU hotplug slots of a virtual machine (`qemuCPU` in driver_qemu_templates.go)."""

THREADS = "sys/devices/system/cpu/cpu[0-9]*/topology"
"""The pattern, relative to the root directory, that matches once for each CPU thread that Incus counts."""

ALL_OVN_NETWORKS = "*ovn"
"""The name that stands for every OVN network in `Capacity.cut_off`."""

_USED, _RUNS = "used:", "runs:"
_SIZE = re.compile(r"([0-9]+) ?(?:([kKMGTPE])(i?)B|B|bytes|)")


@dataclass(frozen=True)
class Capacity:
    """The memory and virtualization support that a host has published. Sizes are in bytes."""

    total: int
    reserved: int
    """The memory reserved for the system and the cluster's daemons, including Ceph."""
    runs_vms: bool = True
    vendor: str = ""
    """The CPU vendor. Live migration requires the same vendor on both hosts."""
    used: Mapping[str, int] = field(default_factory=dict)
    """The memory that each running container uses, keyed by the name of its directory."""
    threads: int = 0
    """The number of CPU threads, or 0 if the published capacity lacks it."""
    ready: bool = True
    """Whether the host has what the start of an instance needs (`readiness.py`)."""
    model: str = ""
    """A checksum of the CPU's name and flags."""
    tenants_running: frozenset[str] = frozenset()
    """The directory names of the tenants' instances that have processes."""
    tenants_checked: int = 0
    """The time of the latest start of a tenant's instance that `tenants_running` takes into account."""
    processor: str = ""
    """A checksum of the CPU's family, model and name, which no update changes."""
    flags: frozenset[str] = frozenset()
    """The CPU's flags. An update of the kernel or the microcode can add or remove some."""
    cut_off: frozenset[str] = frozenset()
    """The networks that instances cannot reach on this host."""

    def __str__(self) -> str:
        own = {"total": self.total, "reserved": self.reserved, "vms": int(self.runs_vms), "vendor": self.vendor}
        own |= {} if self.ready else {"ready": 0}
        own |= {"model": self.model} if self.model else {}
        own |= {"processor": self.processor, "flags": ",".join(sorted(self.flags))} if self.processor else {}
        own |= {"cut": ",".join(sorted(self.cut_off))} if self.cut_off else {}
        own |= {"checked": self.tenants_checked} if self.tenants_checked else {}
        own |= {f"{_RUNS}{name}": 1 for name in sorted(self.tenants_running)}
        used = {f"{_USED}{name}": size for name, size in sorted(self.used.items())}
        return " ".join(f"{name}={value}" for name, value in {**own, "threads": self.threads, **used}.items())

    @property
    def available(self) -> int:
        """The memory that instances may use."""
        return max(0, self.total - self.reserved)


def published(text: str) -> Capacity | None:
    """Parse the capacity that a host has published. Return None if the text is empty or malformed."""
    pairs = dict(word.rpartition("=")[::2] for word in text.split())
    try:
        used = {name.removeprefix(_USED): int(size) for name, size in pairs.items() if name.startswith(_USED)}
        total, reserved, threads = int(pairs["total"]), int(pairs["reserved"]), int(pairs.get("threads", 0))
        return Capacity(
            total,
            reserved,
            runs_vms=pairs["vms"] == "1",
            vendor=pairs["vendor"],
            used=used,
            threads=threads,
            ready=pairs.get("ready") != "0",
            model=pairs.get("model", ""),
            tenants_running=frozenset(name.removeprefix(_RUNS) for name in pairs if name.startswith(_RUNS)),
            tenants_checked=int(pairs.get("checked", 0)),
            processor=pairs.get("processor", ""),
            flags=frozenset(pairs.get("flags", "").replace(",", " ").split()),
            cut_off=frozenset(pairs.get("cut", "").replace(",", " ").split()),
        )
    except (KeyError, ValueError):
        return None


@dataclass(frozen=True)
class Reservation:
    """The memory that a host reserves for its daemons: a fixed amount, plus a share for automatically sized OSDs."""

    fixed: int
    automatic_osds: int = 0
    """The number of OSDs whose memory target is derived from the host's total memory."""

    def of(self, total: int) -> int:
        """Return the bytes reserved on a host with `total` bytes of memory."""
        osds = self.automatic_osds
        return self.fixed + (osds * osd_memory_target(total, osds) if osds else 0)


def osd_memory_target(total: int, osds_on_host: int) -> int:
    """Return the memory target of an OSD: a fifth of the host's memory, divided among its OSDs.

    The total memory that the kernel reports varies slightly, so the target is rounded down to a multiple of 128 MiB to
    keep it stable. The target is raised to 2 GiB (`ADVISED_OSD_MEMORY`) if all OSDs then use at most a third of the
    host's memory. It is never below Ceph's minimum of 896 MiB (`ceph config help osd_memory_target`).
    """
    step, share = 128 * MIB, total // osds_on_host
    least = ADVISED_OSD_MEMORY if share // 3 >= ADVISED_OSD_MEMORY else 7 * step
    return max(least, share // 5 // step * step)


def limit_in_bytes(limit: str, total: int) -> int:
    """Convert a `limits.memory` value to bytes, or return 0 if the value is empty, negative or not recognised.

    A percentage is relative to `total`, the host's memory.
    """
    size = 0
    if limit.endswith("%"):
        size = total * keys.integer(limit.removesuffix("%")) // 100
    elif found := _SIZE.fullmatch(limit):
        exponent = "KMGTPE".index(found[2].upper()) + 1 if found[2] else 0
        size = keys.integer(found[1]) * (1024 if found[3] else 1000) ** exponent
    return max(0, min(size, keys.LARGEST))
