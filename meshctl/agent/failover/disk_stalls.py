"""Detect stalls of this host's OSD disks from BlueStore's counters, which include no wait for another host."""

from dataclasses import dataclass

from meshctl.agent.system import System

STALL = 1.5
"""The seconds for which a disk may stall. The short read lease is renewed when this much of it remains."""
STALLS, PERIOD = 3, 600
"""A disk is slow if it stalls three times (`STALLS`) within ten minutes (`PERIOD`)."""
_COUNTERS = {"prefix": "perf dump", "logger": "bluestore", "format": "json"}


@dataclass(frozen=True)
class Sample:
    """The counters of an OSD since its start."""

    time: float
    commits: int
    commit_seconds: float
    sync_seconds: float
    pending: bool = False
    """Whether a transaction waits for its commit."""

    def stall_since(self, before: "Sample") -> float:
        """Return a lower bound for the longest wait for the disk that has ended since an earlier sample.

        Many quick commits can hide a stall in the average. But a single thread syncs, so any time beyond the interval
        belongs to one sync that began earlier.
        """
        if self.commits <= before.commits:
            return 0
        average = (self.commit_seconds - before.commit_seconds) / (self.commits - before.commits)
        return max(average, self.sync_seconds - before.sync_seconds - (self.time - before.time))


class DiskStalls:
    """The recent stalls of each OSD on this host."""

    def __init__(self, system: System) -> None:
        self._system = system
        self._samples: dict[str, Sample] = {}
        self._stalls: dict[str, list[float]] = {}

    def slow_osds(self) -> list[str]:
        """Read the counters once, and return the names of the OSDs whose disks are slow."""
        return [osd for osd in local_osds(self._system) if self._count_stalls(osd) >= STALLS]

    def _count_stalls(self, osd: str) -> int:
        stalls = [then for then in self._stalls.get(osd, ()) if self._system.monotonic() - then < PERIOD]
        if sample := read_sample(self._system, osd):
            if sample.stall_since(self._samples.get(osd, sample)) >= self._system.stretched(STALL):
                stalls.append(sample.time)
            self._samples[osd] = sample
        self._stalls[osd] = stalls
        return len(stalls)


def local_osds(system: System) -> list[str]:
    """Return the names of the OSDs that have an admin socket on this host."""
    return sorted(one.stem.removeprefix("ceph-") for one in system.path("/run/ceph").glob("ceph-osd.*.asok"))


def read_sample(system: System, osd: str) -> Sample | None:
    """Return the counters, or None if the OSD is starting, has crashed or hangs. Ceph reports such an OSD."""
    try:
        counters = system.ceph_daemon(osd, _COUNTERS)[0].get("bluestore")
    except OSError:
        return None
    if not counters:
        return None
    commits = counters.get("txc_commit_lat") or counters["commit_lat"]  # The second name is that of Ceph 16.
    pending = counters["state_prepare_lat"]["avgcount"] > commits["avgcount"]
    return Sample(system.monotonic(), commits["avgcount"], commits["sum"], counters["kv_sync_lat"]["sum"], pending)
