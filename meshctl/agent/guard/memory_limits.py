"""Limit the container that uses up the host's memory, and lift the limit when the shortage is over.

By itself, the kernel ends a process only after it has dropped nearly all cached program code. The host can then stall
for minutes, and every write to Ceph with it. The kernel also chooses the largest process, which need not be the one
that grows. At the limit of a cgroup, it acts at once, and only on the processes of that cgroup.
"""

import json
import logging
import math
import re
from collections.abc import Mapping
from dataclasses import asdict, dataclass

from meshctl.agent.instances.capacity import MIB
from meshctl.agent.release import CGROUPS
from meshctl.agent.sizes import format_size
from meshctl.agent.system import System

from .publishing import container_memory

SHORTAGE = 512 * MIB
"""The available memory below which a container is limited."""
KEPT = 256 * MIB
"""The available memory that a limit leaves to the host, whose daemons need it for their code."""
GROWTH = 128 * MIB
"""The least growth for which a container is limited, and also the lowest limit."""
AVERAGE_OVER = 6 * 3600
"""The time constant of the moving average from which growth is counted, in seconds."""
LIFT_AFTER = 300
"""The seconds without a shortage after which the limits end. A service that restarts sooner is still limited."""
EVERY = 0.25
"""The seconds between two readings of the available memory."""
EVERY_CONTAINER = 30
"""The seconds between two readings of the containers' use while there is no shortage and no limit."""
RECORD = "/run/meshctl-memory-limits"

_log = logging.getLogger(__name__)


@dataclass(frozen=True)
class Limit:
    """The values of `memory.max` in the cgroup of a limited container."""

    original: str
    written: list[str]
    """The last two values, because the guard can be stopped after it has recorded a value and before it writes it."""


def fastest_growing(used: Mapping[str, int], averages: Mapping[str, float]) -> str | None:
    """Return the container that is furthest above its average use, unless none has grown much."""
    growth = {name: size - averages[name] for name, size in used.items()}
    return max((name for name in growth if growth[name] >= GROWTH), key=growth.__getitem__, default=None)


def allowance(used: int, available: int) -> int:
    """Return the limit that leaves the host the memory `KEPT`. It is in whole MiB, so the kernel does not round it."""
    return max(used + available - KEPT, GROWTH) // MIB * MIB


def available_memory(system: System) -> int:
    """Return the memory that the kernel can free without swapping. MemAvailable leaves out the cache of ZFS."""
    (kibibytes,) = re.findall(r"MemAvailable: *(\d+)", system.read("/proc/meminfo"))
    cache = dict(re.findall(r"(?m)^(size|c_min) +\d+ +(\d+)$", system.read("/proc/spl/kstat/zfs/arcstats")))
    spare = int(cache["size"]) - int(cache["c_min"]) if cache else 0
    return int(kibibytes) * 1024 + max(spare, 0)


class MemoryLimits:
    """The limits on this host. Their record outlasts a restart of the guard."""

    def __init__(self, system: System) -> None:
        self._system = system
        self._limits = {name: Limit(**one) for name, one in json.loads(system.read(RECORD) or "{}").items()}
        self._averages: dict[str, float] | None = None
        self._measured, self._last_shortage = -math.inf, system.monotonic()

    def check(self) -> None:
        """Limit a container during a shortage, and raise or lift the limits as memory becomes available."""
        available, now = available_memory(self._system), self._system.monotonic()
        is_short = available < SHORTAGE
        if is_short:
            self._last_shortage = now
        elif not self._limits and now < self._measured + EVERY_CONTAINER:
            return
        used = container_memory(self._system.path(CGROUPS))
        growing = fastest_growing(used, self._update_averages(used, now))
        self._forget_replaced()
        if is_short and growing:
            self._set(growing, allowance(used[growing], available))
        for name in self._limits.keys() & used.keys():
            if now >= self._last_shortage + LIFT_AFTER:
                self._lift(name)
            elif allowance(used[name], available) > _in_bytes(self._read(name)):
                self._set(name, allowance(used[name], available))

    def _update_averages(self, used: Mapping[str, int], now: float) -> dict[str, float]:
        """Update the averages. A container has grown from nothing, unless it was running when the guard started."""
        before = used if self._averages is None else self._averages
        weight = math.exp((self._measured - now) / AVERAGE_OVER)
        self._averages = {name: size + (before.get(name, 0) - size) * weight for name, size in used.items()}
        self._measured = now
        return self._averages

    def _forget_replaced(self) -> None:
        """Forget the limits of containers that have stopped, or to which Incus has given another limit."""
        for name, limit in list(self._limits.items()):
            if self._read(name) not in limit.written:
                self._forget(name)

    def _set(self, name: str, size: int) -> None:
        """Set a limit, but none above the container's own. The kernel ends processes until their use is below it."""
        present, known = self._read(name), self._limits.get(name)
        original = known.original if known else present
        value = str(size) if size < _in_bytes(original) else original
        if value == present:
            return
        self._limits[name] = Limit(original, [present, value])
        self._store()
        if not known:
            _log.warning("container %s is using up the memory, and is limited to %s", name, format_size(size))
        self._system.path(_limit_file(name)).write_text(value)

    def _lift(self, name: str) -> None:
        self._system.path(_limit_file(name)).write_text(self._limits[name].original)
        self._forget(name)

    def _forget(self, name: str) -> None:
        del self._limits[name]
        self._store()
        _log.warning("the guard's limit on the memory of container %s has ended", name)

    def _read(self, name: str) -> str:
        return self._system.read(_limit_file(name)).strip()

    def _store(self) -> None:
        draft = self._system.path(f"{RECORD}.new")
        draft.write_text(json.dumps({name: asdict(limit) for name, limit in self._limits.items()}))
        draft.replace(self._system.path(RECORD))


def _limit_file(name: str) -> str:
    return f"{CGROUPS}/lxc.payload.{name}/memory.max"


def _in_bytes(value: str) -> float:
    return int(value) if value.isdigit() else math.inf


def watch(system: System) -> None:
    """Check the host's memory until the service is stopped, and log each new error once."""
    limits, last = MemoryLimits(system), ""
    while True:
        try:
            limits.check()
            last = ""
        except OSError as error:
            if str(error) != last:
                _log.warning("the containers' memory cannot be checked: %s", last := str(error))
        system.sleep(EVERY)
