"""The probe that finds the nearly full file systems of this host's instances, from the metrics of Incus.

Incus measures the volumes of a container itself, and asks the agent of a virtual machine.
"""

import math
import re
from collections import deque
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass

from meshctl.agent.instances import expected
from meshctl.agent.system import System

from .record import Reading

FIGURE, ERROR = "full_instance_disks", "instance_disks_error"
"""The keys of the record's figures that hold the list of full file systems, or the reason why there is none."""
GROWING = "growing_instances"
"""The key of the figure with the bytes by which the fastest-growing instances have grown recently."""
EVERY = 120
"""The seconds between two readings. Incus 7 runs `ceph df` for each request of its metrics."""
FULL, FREED = 0.9, 0.85
"""The used share from which a file system is reported, and the share below which it no longer is."""

_RECENT = 30
"""The number of readings, which cover an hour, over which growth is measured."""
_MOST_GROWING, _LEAST_GROWTH = 3, 16 << 20
_TIMEOUT = 20
_MOST_INSTANCES = 100
_LONGEST_PATH = 100
_DISK_FILE_SYSTEMS = frozenset({"ext4", "xfs", "btrfs", "zfs", "ntfs", "0xc36400"})
"""The types that Incus reports for disks, of which the last is CephFS. Images and tmpfs are often full on purpose."""
# Incus does not escape the labels, which the agent of a virtual machine chooses. Lines in any other form are ignored.
_SAMPLE = re.compile(
    r'^incus_filesystem_(?P<metric>size|avail)_bytes\{device="[^"\n]*",fstype="(?P<type>\w+)",'
    r'mountpoint="(?P<path>[^"\n]*)",name="(?P<name>[A-Za-z0-9-]{1,63})",project="(?P<project>[^"\n]{1,64})",'
    r'type="[a-z-]+"\} (?P<bytes>\d+(?:\.\d+)?(?:e\+\d\d)?)$',
    re.MULTILINE,
)


@dataclass(frozen=True)
class Usage:
    """The used share of one file system. It includes the blocks that are reserved for root."""

    instance: str
    path: str
    used: float


def _file_systems(metrics: str) -> Iterator[tuple[str, str, float, float]]:
    """Yield the instance, the path, the size and the available bytes of each file system on a disk."""
    found: dict[tuple[str, str], dict[str, float]] = {}
    for sample in _SAMPLE.finditer(metrics):
        if sample["type"].lower() in _DISK_FILE_SYSTEMS and sample["path"].isprintable():
            instance = f"{sample['project']}/{sample['name']}".removeprefix("default/")
            found.setdefault((instance, sample["path"]), {})[sample["metric"]] = float(sample["bytes"])
    for (instance, path), sizes in found.items():
        size, available = sizes.get("size", 0), sizes.get("avail", math.inf)
        if available <= size and 0 < size < math.inf:
            yield instance, path[:_LONGEST_PATH], size, available


def usages(metrics: str) -> Iterator[Usage]:
    """Yield the usage of each file system on a disk."""
    return (Usage(instance, path, 1 - available / size) for instance, path, size, available in _file_systems(metrics))


def fastest_growing(readings: Sequence[Mapping[tuple[str, str], float]]) -> list[tuple[str, str, int]]:
    """Return the instance, the path and the growth in bytes of the file systems that have grown most.

    Each reading has the used bytes by instance and path. The last one is compared with the lowest.
    """
    growth = {key: used - min(one.get(key, used) for one in readings) for key, used in readings[-1].items()}
    ranked = sorted(growth, key=lambda key: -growth[key])[:_MOST_GROWING]
    return [(*key, int(growth[key])) for key in ranked if growth[key] >= _LEAST_GROWTH]


class GuestDiskProbe:
    """A probe that reports figures and no faults, so that neither a full disk nor its own failure stops maintenance."""

    def __init__(self, system: System) -> None:
        self._system = system
        self._fullest: dict[str, Usage] = {}
        self._used: deque[dict[tuple[str, str], float]] = deque([{}], maxlen=_RECENT)

    def read(self) -> Reading:
        """Report the fullest file system of each instance that has a nearly full one.

        While Incus does not answer, the previous result stands, so that its alerts are not resolved by mistake.
        """
        figures: dict[str, object] = {}
        try:
            metrics = self._metrics()
        except OSError as error:
            figures[ERROR] = str(error)
        else:
            self._fullest = self._fullest_by_instance(metrics)
            self._used.append({(name, path): size - free for name, path, size, free in _file_systems(metrics)})
        if growing := fastest_growing(self._used):
            figures[GROWING] = growing
        figures[FIGURE] = [asdict(usage) for _, usage in sorted(self._fullest.items())[:_MOST_INSTANCES]]
        return Reading(figures=figures)

    def _metrics(self) -> str:
        if not self._system.run("sh", "-c", expected.PROCESSES, seconds=_TIMEOUT).split():
            return ""
        answer = self._system.request("GET", "/1.0/metrics", seconds=_TIMEOUT).decode(errors="replace")
        if answer.startswith("{"):
            raise OSError(f"Incus returned no metrics: {answer.strip()}")
        return answer

    def _fullest_by_instance(self, metrics: str) -> dict[str, Usage]:
        fullest = {}
        for usage in sorted(usages(metrics), key=lambda usage: usage.used):
            if usage.used >= (FREED if usage.instance in self._fullest else FULL):
                fullest[usage.instance] = usage
        return fullest
