"""Measure the disks of this host's OSDs from counters, which cost no I/O and include no wait for another host."""

import statistics
from collections import deque
from collections.abc import Collection
from dataclasses import dataclass, field

from meshctl.agent.failover.disk_stalls import Sample, local_osds, read_sample
from meshctl.agent.system import System

from .pressure import is_starved

HUNG, UNUSABLE, SLOW = "hung", "unusable", "slow"

HANG = 7
"""The seconds for which a hung disk has completed none of its requests."""
LONE_HANG = 30
"""The same time for a disk whose class no other host has. It is the kernel's timeout for a SCSI command."""
FACTOR = 10
"""How many times longer than the other hosts' disks of its class a faulty disk takes."""
SLOW_COMMIT = 0.25
"""The seconds of a commit below which no disk counts as slow."""
UNUSABLE_COMMIT = 1
"""The seconds of a commit from which a slow disk is bypassed. Below that, its copy is worth more than the speed."""
SLOW_FOR, SLOW_SAMPLES = 60, 8
"""A disk is slow after a minute (`SLOW_FOR`) in which only slow commits were seen, and at least eight times."""
_WINDOW = 20
_LONGEST_STEP = 2
"""The most seconds that one sample adds to a wait. A longer gap means that the whole host has stood still."""


@dataclass
class DiskHistory:
    """The recent history of one OSD's disk."""

    samples: deque[Sample] = field(default_factory=lambda: deque(maxlen=_WINDOW))
    queues: dict[str, tuple[int, float]] = field(default_factory=dict)
    """For each queue with pending requests, the number that it has completed and the seconds since that changed."""
    slow_commits: deque[tuple[float, float]] = field(default_factory=lambda: deque(maxlen=2 * SLOW_FOR))
    """The time and the mean commit of each slow sample since the last quick one."""

    @property
    def waiting(self) -> float:
        return max((seconds for _, seconds in self.queues.values()), default=0)

    @property
    def latency(self) -> float:
        """The mean duration of the recent commits."""
        return _mean_commit(self.samples[0], self.samples[-1]) if self.samples else 0

    @property
    def delay(self) -> float:
        """The time with which other hosts compare their disks. Earlier quick commits must not hide a new slowdown."""
        latest = list(self.samples)[-HANG:]
        return max(self.waiting, self.latency, _mean_commit(latest[0], latest[-1]) if latest else 0)

    def add(self, sample: Sample, busy_queues: dict[str, int], slow_commit: float) -> None:
        before = self.samples[-1] if self.samples else sample
        step = min(sample.time - before.time, _LONGEST_STEP)
        stuck = {name: seconds + step for name, (done, seconds) in self.queues.items() if busy_queues.get(name) == done}
        self.queues = {name: (done, stuck.get(name, 0)) for name, done in busy_queues.items()}
        if (seconds := _mean_commit(before, sample)) >= slow_commit:
            self.slow_commits.append((sample.time, seconds))
        elif sample.commits != before.commits:
            self.slow_commits.clear()
        self.samples.append(sample)

    def verdict(self, system: System, others: Collection[float]) -> str:
        """Return HUNG, UNUSABLE, SLOW or "", given the delay of each other host's slowest disk of the same class."""
        limit = FACTOR * statistics.median_high(others) if others else system.stretched(LONE_HANG)
        if self.waiting >= max(limit, system.stretched(HANG)):
            return HUNG
        slow = self.slow_commits
        lasting = len(slow) >= SLOW_SAMPLES and slow[-1][0] - slow[0][0] >= SLOW_FOR
        if not (lasting and others and self.latency > limit):
            return ""
        typical = statistics.median(seconds for _, seconds in slow)  # One pause must not decide.
        return UNUSABLE if typical >= system.stretched(UNUSABLE_COMMIT) else SLOW


def _mean_commit(first: Sample, last: Sample) -> float:
    count = last.commits - first.commits
    return (last.commit_seconds - first.commit_seconds) / count if count > 0 else 0


def measure(system: System, disks: dict[int, DiskHistory]) -> dict[int, DiskHistory]:
    """Add a sample for each OSD that answers, and return their disks. A starved OSD says nothing about its disk."""
    measured = {}
    for name in local_osds(system):
        osd = int(name.removeprefix("osd."))
        if sample := read_sample(system, name):
            disk = measured[osd] = disks.get(osd, DiskHistory())
            queues = _busy_devices(system, osd) | ({"bluestore": sample.commits} if sample.pending else {})
            disk.add(sample, queues, system.stretched(SLOW_COMMIT))
            if (disk.waiting or disk.slow_commits) and is_starved(system, f"ceph-osd@{osd}.service", "cpu", "memory"):
                disk.queues.clear()
                disk.slow_commits.clear()
    return measured


def _devices(system: System, osd: int) -> list[str]:
    links = (system.path(f"/var/lib/ceph/osd/ceph-{osd}/{name}") for name in ("block", "block.db"))
    return [link.resolve().name for link in links if link.is_symlink()]


def _busy_devices(system: System, osd: int) -> dict[str, int]:
    """Return the completed requests of each device that has some in flight. BlueStore does not count pending reads."""
    stats = {name: system.read(f"/sys/class/block/{name}/stat").split() for name in _devices(system, osd)}
    return {name: int(row[0]) + int(row[4]) for name, row in stats.items() if row and int(row[8])}
