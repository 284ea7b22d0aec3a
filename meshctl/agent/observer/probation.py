"""Decide when a bypassed disk returns to service: after a delay that grows with each bypass, and only if it works.

An OSD that is down gets no requests, so the observer lets it write to its disk for a test.
"""

import json
import math
from collections.abc import Mapping
from dataclasses import asdict, dataclass
from typing import Any

from meshctl.agent.failover.disk_stalls import read_sample
from meshctl.agent.system import System

from .osd_disks import UNUSABLE_COMMIT

KEYS = "meshctl/bypass-history/"
READ_HISTORIES: dict[str, Any] = {"prefix": "config-key dump", "key": KEYS, "format": "json"}
FIRST_DELAY = 60
"""The seconds for which a disk stays out after its first bypass. Each further bypass doubles them."""
REMEMBERED = 3 * 3600
"""The seconds after which a bypass no longer counts."""
TOO_OFTEN, LONG_DELAY = 7, 86400
"""The seventh bypass that counts (`TOO_OFTEN`) keeps a disk out for a day (`LONG_DELAY`)."""
TRIAL = 45
"""The seconds for which all test writes must be quick before a disk returns."""
TEST_EVERY = 5
_AFTER_FAILURE = 20
"""The seconds without a test write after one that has failed. Each keeps the OSD from answering other commands."""
_TEST_WRITE = {"prefix": "bench", "count": 65536, "size": 65536, "format": "json"}
"""The command with which an OSD writes one object outside of all pools, waits for the commit, and deletes it."""


@dataclass(frozen=True)
class History:
    """The recent bypasses of the OSD with this UUID, as kept in Ceph's config-key store."""

    uuid: str
    times: tuple[float, ...] = ()
    returned: int = 0
    """The epoch of the OSD map in which the disk passed its trial after the last bypass, or 0."""

    @classmethod
    def of(cls, osd: Mapping[str, Any], keys: Mapping[str, str]) -> "History":
        """Return the history of an entry of the OSD map. A new disk does not inherit that of its predecessor."""
        stored = json.loads(keys.get(f"{KEYS}{osd['osd']}", "{}"))
        if stored.get("uuid") != osd["uuid"]:
            return cls(osd["uuid"])
        return cls(osd["uuid"], tuple(stored["times"]), stored["returned"])

    def with_bypass(self, now: float) -> "History":
        recent = [then for then in self.times if abs(now - then) < REMEMBERED]
        return History(self.uuid, (*recent, now))

    def store_command(self, osd: int) -> dict[str, Any]:
        return {"prefix": "config-key set", "key": f"{KEYS}{osd}", "val": json.dumps(asdict(self))}


def bypass_count(claim: Mapping[str, Any]) -> int:
    """Return the number of recent bypasses, including this one. The claims of release 0.4.0 have none."""
    return int(claim.get("count", 1))


def delay(claim: Mapping[str, Any]) -> int:
    """Return the least number of seconds for which a bypass lasts."""
    count = bypass_count(claim)
    return LONG_DELAY if count >= TOO_OFTEN else FIRST_DELAY << (count - 1)


def remaining_delay(system: System, claim: Mapping[str, Any]) -> float:
    return max(0.0, delay(claim) - abs(system.date() - float(claim["time"])))


class Trial:
    """The test writes to the disk of one bypassed OSD on this host."""

    def __init__(self, system: System, osd: int) -> None:
        self._system, self._name = system, f"osd.{osd}"
        self._quick_times: list[float] = []
        self._failed_at = -math.inf
        self.failure = ""
        """What was wrong with the last test write, or ""."""

    @property
    def is_passed(self) -> bool:
        return bool(self._quick_times) and self._quick_times[-1] - self._quick_times[0] >= TRIAL

    def test_disk(self) -> None:
        """Time one write, unless one has just failed."""
        if self._system.monotonic() - self._failed_at < _AFTER_FAILURE:
            return
        self.failure = self._write_failure()
        now = self._system.monotonic()
        if self.failure:
            self._quick_times, self._failed_at = [], now
        else:
            self._quick_times = [*self._quick_times[:1], now]

    def _write_failure(self) -> str:
        if not (sample := read_sample(self._system, self._name)):
            return "its OSD does not answer"
        if sample.pending:  # A test write would block the OSD's admin socket for as long as the disk hangs.
            return "it has an unfinished write"
        try:
            (result,) = self._system.ceph_daemon(self._name, _TEST_WRITE)
        except OSError as error:
            return f"a test write has failed ({error})"
        if (seconds := result["elapsed_sec"]) >= self._system.stretched(UNUSABLE_COMMIT):
            return f"a test write took {seconds:.1f} s"
        return ""
