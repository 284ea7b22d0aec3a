"""Give a host the lowest gateway priority in OVN from its loss, or that of its uplink, until the uplink works again.

OVN chooses the gateway by the state of the tunnels between the hosts and ignores the uplink. The tunnels of a host that
boots work long before its uplink does, so the other hosts lower its priority while it is away.
"""

import json
import logging
from collections.abc import Iterator

from meshctl.agent.instances.tunnels import SAVED_PRIORITY
from meshctl.agent.observer import record, uplink
from meshctl.agent.system import ANSWER, System

from .databases import NBCTL, chassis_names
from .switch import View

_NO_CARRIER, _SILENT, _DISCONNECTED = "has no carrier", "is silent", "is not connected to OVN"
SETTLED = {_NO_CARRIER: 2, _SILENT: 0, _DISCONNECTED: 0, "": 30}
"""Seconds for which the uplink must have a fault, or none, before the gateway moves. The observer has already waited.

Each move interrupts connections.
"""
RECHECK = 5
"""Seconds between checks of the gateway priority while the uplink has a fault.

The check is repeated because Incus resets the priority whenever Incus starts or a network is created.
"""
EVERY = 60
"""Seconds between checks while the uplink works. Another host may have taken this one for lost."""

_log = logging.getLogger(__name__)


def uplink_fault(system: System, nic: str) -> str:
    """Return what is wrong with the uplink's NIC, or ""."""
    if not uplink.has_carrier(system, nic):
        return _NO_CARRIER
    return _SILENT if record.reports(system, uplink.SILENT) else ""


def changes(listing: str, *, serves: bool) -> Iterator[str]:
    """Yield the ovn-nbctl arguments that update a host's gateway priorities in `listing`.

    If the host cannot serve, each priority is saved and set to 0. Otherwise the saved priority is restored.
    """
    for (_, uuid), priority, (_, ids) in json.loads(listing)["data"]:
        saved = dict(ids).get(SAVED_PRIORITY)
        if serves and saved:
            yield from ("--", "set", "HA_Chassis", uuid, f"priority={saved}")
            yield from ("--", "remove", "HA_Chassis", uuid, "external_ids", SAVED_PRIORITY)
        elif priority and not serves:
            yield from ("--", "set", "HA_Chassis", uuid, "priority=0", f'external_ids:{SAVED_PRIORITY}="{priority}"')


class Priorities:
    """The gateway priorities, as the host `name` with the uplink `nic` maintains them."""

    def __init__(self, system: System, name: str, nic: str) -> None:
        self._system, self._name, self._nic = system, name, nic
        self._fault: str | None = None
        self._lost: frozenset[str] = frozenset()
        self._lowered = False
        self._due = 0.0

    def check(self, view: View) -> None:
        """Change the priorities that are due. Raises OSError if OVN does not answer."""
        now = self._system.monotonic()
        fault = uplink_fault(self._system, self._nic) or (_DISCONNECTED if view.disconnected else "")
        if fault != self._fault:
            self._fault, self._due = fault, now + SETTLED[fault]
        for name in chassis_names(self._system, view.lost - self._lost):
            self._due = now  # This host may be needed, so it does not wait for its uplink to settle.
            if self._adjust(name, serves=False):
                _log.warning("%s does not answer, and is no gateway until its uplink works again", name)
        self._lost = view.lost
        if now >= self._due and (fault or not view.alone):
            self._due = now + RECHECK
            self._adjust_own(fault)
            self._due = now + (RECHECK if fault else EVERY)

    def _adjust_own(self, fault: str) -> None:
        if not self._adjust(self._name, serves=not fault):
            return
        if fault:
            _log.warning("the uplink %s, so another host becomes the gateway", fault)
        else:
            _log.warning("the uplink is back" if self._lowered else "this host can be the gateway again")
        self._lowered = fault in {_NO_CARRIER, _SILENT}

    def _adjust(self, name: str, *, serves: bool) -> bool:
        """Lower or restore a host's priority in all OVN networks, and return whether that has changed anything."""
        find = ("--columns=_uuid,priority,external_ids", "find", "HA_Chassis", f'chassis_name="{name}"')
        words = list(changes(self._system.run(*NBCTL, "--format=json", *find, seconds=ANSWER), serves=serves))
        if words:
            self._system.run(*NBCTL, *words, seconds=ANSWER)
        return bool(words)
