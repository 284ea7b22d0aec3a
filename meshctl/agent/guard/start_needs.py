"""Check whether this host could start an instance, so that healing prefers the hosts that can."""

import logging

from meshctl.agent import database
from meshctl.agent.instances import readiness
from meshctl.agent.system import System

EVERY, AGAIN = 60, 10
"""The seconds until the next check, after one that has passed and after one that has failed."""

_log = logging.getLogger(__name__)


class StartNeeds:
    """The readiness of this host. `watch` runs in a thread of its own, because the checks can be slow."""

    def __init__(self, system: System) -> None:
        self._system, self._fault = system, ""
        self.met = True

    def watch(self) -> None:
        while True:
            self._system.sleep(AGAIN if self._fault else EVERY)
            self.check()

    def check(self) -> None:
        """Update `met`. A fault counts when two checks in a row find one, because daemons reconnect now and then."""
        before, self._fault = self._fault, self._first_fault()
        if self.met and before and self._fault:
            _log.warning("healing prefers other hosts to this one: %s", self._fault)
        self.met = not (before and self._fault)

    def _first_fault(self) -> str:
        try:
            needs = [need for pool, _ in self._system.sql(database.CEPH_POOL)[0] for need in readiness.needs(pool, "")]
            unmet = (need.fault for need in needs if self._system.run("sh", "-c", need.command))
            return next(unmet, "") or readiness.ovn_controller_fault(self._system)
        except OSError as error:
            return str(error)
