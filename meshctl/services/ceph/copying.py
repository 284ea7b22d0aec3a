"""Wait while Ceph copies data. Copying can take days, so the wait times out only when there is no progress."""

import json
import time
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field
from math import inf

from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import answer_or_error
from meshctl.errors import HostError, WaitError
from meshctl.host.base import Host
from meshctl.services.ceph import ask
from meshctl.services.parsing import parser

SHORT = 120.0
"""The number of seconds for which automatic failover and alerts stay paused while meshctl waits for Ceph.

Ceph recovers from a normal reboot within this time, so such a reboot triggers no alert.
"""
REPORT = 30.0
"""The interval between progress reports, in seconds."""
_AVERAGED = 20
"""The number of progress reports over which the copy rate is averaged."""


@dataclass
class Copying:
    """A helper that waits until Ceph has finished copying data.

    The callback `probe` returns a description of the pending work, or "" when the work is done.
    """

    cluster: Cluster
    host: Host
    what: str
    probe: Callable[[], Awaitable[str]]
    every: float = 0.2
    clock: Callable[[], float] = time.monotonic
    _counts: list[tuple[float, int]] = field(default_factory=list)
    _reported: float = 0.0

    async def wait(self, seconds: float) -> None:
        """Wait like `Host.until`, but restart the timeout as long as the number of objects to copy decreases."""
        self._reported = self.clock()
        try:
            await self.host.until(self.what, self._probe_and_report, timeout=min(SHORT, seconds), every=self.every)
        except WaitError:
            async with self.cluster.reservations.suspended():
                await self._while_it_progresses(seconds)

    async def _while_it_progresses(self, seconds: float) -> None:
        before = inf
        while True:
            try:
                await self.host.until(self.what, self._probe_and_report, timeout=seconds, every=self.every)
            except WaitError:
                left = await answer_or_error(self._left())
                if isinstance(left, HostError) or not 0 < left < before:
                    raise
                before = left
            else:
                return

    async def _probe_and_report(self) -> str:
        seen = await self.probe()
        if seen and self.clock() - self._reported >= REPORT:
            self._reported, left = self.clock(), await answer_or_error(self._left())
            if not isinstance(left, HostError):
                self._counts = [*self._counts[-_AVERAGED:], (self._reported, left)]
                self.cluster.progress(estimate(self._counts) if left else seen)
        return seen

    async def _left(self) -> int:
        (answer,) = await ask(self.host, {"prefix": "status"})
        return answer.read(objects_to_copy)


def estimate(counts: Sequence[tuple[float, int]]) -> str:
    """Describe the remaining objects and time, based on the rate between the first and last (time, count) samples.

    >>> estimate([(0, 9000), (60, 8900)]), estimate([(0, 50), (30, 50)])
    ('Ceph has 8900 objects to copy, about 1 h 29 min left', 'Ceph has 50 objects to copy')
    """
    (began, first), (now, left) = counts[0], counts[-1]
    if left >= first:
        return f"Ceph has {left} objects to copy"
    hours, minutes = divmod(max(1, round(left * (now - began) / (first - left) / 60)), 60)
    return f"Ceph has {left} objects to copy, about {f'{hours} h ' if hours else ''}{minutes} min left"


@parser
def objects_to_copy(status: str) -> int:
    """Return the number of degraded and misplaced objects in the output of `ceph status`."""
    groups = json.loads(status)["pgmap"]
    return int(groups.get("degraded_objects", 0)) + int(groups.get("misplaced_objects", 0))
