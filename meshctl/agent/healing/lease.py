"""The lease that lets one agent at a time take over instances, and passes to another if that agent falls silent.

Two agents could give one instance to different hosts, because Incus does not make a move conditional. The lease is a
dated key in the Incus database, where one statement can test and set it. It exists only during a takeover.
"""

import logging
from collections.abc import Sequence

from meshctl.agent import database
from meshctl.agent.system import System

from .watch import STALE, Watch

KEY = "user.meshctl.healer"
DURATION = STALE + 10
"""The seconds after a renewal at which the lease passes on. The holder stops earlier, so that its requests can end."""
PRECEDENCE = 3
"""The seconds for which the other members leave the lease to the oldest one."""

_log = logging.getLogger(__name__)


class Lease:
    """The lease as the member `name` knows it."""

    def __init__(self, system: System, watch: Watch, name: str) -> None:
        self._system, self._watch, self._name = system, watch, name
        self._renewed: float | None = None

    @property
    def held(self) -> bool:
        return self._renewed is not None and not self._watch.stale(self._renewed)

    def claim(self, serving: Sequence[str]) -> bool:
        """Take or renew the lease, and return whether that succeeded. `serving` lists the members, oldest first."""
        if serving[0] != self._name and not self._watch.lasted("work", PRECEDENCE):
            return False
        began, seconds, held = self._system.monotonic(), self._system.stretched(DURATION), self.held
        _, holders = self._system.sql(*database.claim_lease(self._name, KEY, seconds))
        self._renewed = began if [name for (name,) in holders] == [self._name] else None
        if self.held and not held and serving[0] != self._name:
            _log.warning("the agent on %s has not acted, so this host heals in its place", serving[0])
        return self.held

    def release(self) -> None:
        if self._renewed is not None:
            self._renewed = None
            self._system.sql(database.release_lease(self._name, KEY, self._system.stretched(DURATION)))
