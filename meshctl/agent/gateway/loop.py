"""The main loop of the gateway watch."""

import logging
import threading
from collections.abc import Callable, Collection
from dataclasses import replace

from meshctl.agent.system import System

from . import neighbours, witnesses
from .arrivals import Arrivals
from .backends import Backends
from .databases import NBCTL
from .priorities import RECHECK, Priorities
from .switch import Switch, View

_log = logging.getLogger(__name__)


def complete_networks(system: System, witness_names: Collection[str]) -> None:
    """Correct the OVN settings that Incus does not manage. Raises OSError if ovn-nbctl fails."""
    words = [
        *neighbours.changes(system.run(*NBCTL, *neighbours.LIST)),
        *witnesses.changes(system.run(*NBCTL, *witnesses.LIST), witness_names),
    ]
    if words:
        system.run(*NBCTL, *words)


class GatewayWatch:
    """The duties of the service on the host `name`, whose uplink is `nic`."""

    def __init__(self, system: System, name: str, nic: str, witness_names: Collection[str]) -> None:
        self._system, self._name, self._witness_names = system, name, witness_names
        self._switch, self._view = Switch(system), View()
        self._priorities, self._backends = Priorities(system, name, nic), Backends(system, name)
        self._upkeep_due = 0.0
        self._errors: dict[str, str] = {}

    def check(self) -> None:
        """Run each duty once. One that fails does not hold up the others."""
        self._attempt("Open vSwitch", self._read_switch)
        self._attempt("the gateway priorities", lambda: self._priorities.check(self._view))
        self._attempt("the load balancers", lambda: self._backends.check(self._view))
        if self._system.monotonic() >= self._upkeep_due:
            self._attempt("the routers", self._keep_up_routers)

    def _attempt(self, subject: str, duty: Callable[[], None]) -> None:
        """Run a duty, and log its error unless it is the same as last time."""
        try:
            duty()
        except OSError as error:
            if self._errors.get(subject) != str(error):
                _log.warning("%s could not be checked: %s", subject, error)
            self._errors[subject] = str(error)
        else:
            self._errors.pop(subject, None)

    def _read_switch(self) -> None:
        """Read the switch. A host whose switch does not answer counts as alone."""
        self._view = replace(self._view, lost=frozenset(), alone=True)
        self._view = self._switch.read()

    def _keep_up_routers(self) -> None:
        self._upkeep_due = self._system.monotonic() + RECHECK
        complete_networks(self._system, self._witness_names)
        neighbours.forget_silent(self._system, self._name)
        self._upkeep_due = self._system.monotonic() + neighbours.EVERY


def main(system: System, name: str, nic: str, *witness_names: str) -> None:
    """Run the gateway watch until the service is stopped."""
    threading.Thread(target=Arrivals(system, name).watch, daemon=True).start()
    watch = GatewayWatch(system, name, nic, witness_names)
    while True:
        watch.check()
        system.sleep(system.polling_interval(1))
