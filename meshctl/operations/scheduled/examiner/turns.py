"""Decide which host examines, and when.

The hosts need no lock and no quorum for that. A host waits as long as results from another host arrive. Two hosts may
examine at once for a moment, which does no harm, and the one with the worse result then stops.
"""

import math
from collections.abc import Collection, Sequence
from dataclasses import dataclass

from meshctl.agent import examination, reserved
from meshctl.agent.system import System

EVERY = 60
"""The seconds from the end of one examination to the start of the next."""
SOON = 15
"""The seconds between two examinations if something has changed."""
MOST_EARLY, EARLY_PERIOD = 6, 600
"""The number of early examinations within a period of seconds, which limits the cost of a part that flaps."""
MOST_CONFIRMATIONS = 12
"""The number of further early examinations within that period which confirm a change. Alerts wait for them."""
GRACE = 15
"""The seconds for which the first host waits after its start, after a run, and for a result that is late."""
STAGGER = 25
"""The seconds for which each host waits longer than the one before it."""


def is_paused(reservations: Collection[str], host_count: int) -> bool:
    """Return whether a run of meshctl changes all hosts or tests the cables, so that no host is to examine."""
    has_all_hosts = len(reserved.hosts(reservations)) >= host_count
    return has_all_hosts or reserved.CLUSTER in reservations or reserved.CABLES in reservations


@dataclass(frozen=True)
class Claim:
    """The host that made an examination, and whether it reached a majority."""

    examiner: str
    majority: bool


class Turns:
    """The view of one host on who examines."""

    def __init__(self, system: System, host: str, examiners: Sequence[str], host_count: int) -> None:
        self._system, self._host, self._examiners = system, host, list(examiners)
        self._host_count = host_count
        self._delay = system.stretched(GRACE + STAGGER * self._examiners.index(host))
        self._wait_until = system.monotonic() + self._delay
        self._is_examining = False
        self._arrival: float | None = None
        self._own: Claim | None = None

    def note_own_result(self, *, majority: bool) -> None:
        self._own = Claim(self._host, majority)

    def is_mine(self) -> bool:
        """Return whether this host is to examine."""
        now = self._system.monotonic()
        other = self._new_claim()
        if other and other.examiner != self._host and not self._has_precedence_over(other):
            self._wait_until, self._own = now + EVERY + self._delay, None
        elif not self._is_examining and is_paused(self._system.reservations(), self._host_count):
            # The host that examines has not failed.
            self._wait_until = max(self._wait_until, now + self._delay)
        self._is_examining = now >= self._wait_until
        return self._is_examining

    def _new_claim(self) -> Claim | None:
        """Return the claim of the result that has arrived since the last call."""
        if examination.arrival(self._system) == self._arrival or not (found := examination.read(self._system)):
            return None
        result, self._arrival = found
        return Claim(result["examiner"], result["majority"])

    def _has_precedence_over(self, other: Claim) -> bool:
        """Return whether this host's last result is better. A majority counts first, and then the order of hosts."""
        if self._own is None:
            return False
        if self._own.majority != other.majority:
            return self._own.majority
        return other.examiner not in self._examiners[: self._examiners.index(self._host)]


class _EarlyStarts:
    """The early examinations for one reason, of which at most `limit` start within `EARLY_PERIOD`."""

    def __init__(self, limit: int) -> None:
        self.is_wanted = False
        self._limit = limit
        self._starts: list[float] = []

    def start_if_allowed(self, now: float) -> bool:
        self._starts = [start for start in self._starts if now - start < EARLY_PERIOD]
        if not self.is_wanted or len(self._starts) >= self._limit:
            return False
        self._starts.append(now)
        return True


class Pace:
    """The times at which the examining host starts its examinations."""

    def __init__(self) -> None:
        self._last_end = -math.inf
        self._hurried, self._confirming = _EarlyStarts(MOST_EARLY), _EarlyStarts(MOST_CONFIRMATIONS)

    def hurry(self) -> None:
        """Ask for an early examination, because something has changed."""
        self._hurried.is_wanted = True

    def confirm(self) -> None:
        """Ask for an early examination, because an alert begins or ends only if the next one agrees with the last."""
        self._confirming.is_wanted = True

    def note_end(self, now: float) -> None:
        self._last_end = now

    def start_if_due(self, now: float) -> bool:
        """Return whether an examination is to start now, and count it."""
        pause = now - self._last_end
        if pause < SOON:
            return False
        if pause < EVERY and not (self._confirming.start_if_allowed(now) or self._hurried.start_if_allowed(now)):
            return False
        self._hurried.is_wanted = self._confirming.is_wanted = False
        return True
