"""Give this host the lowest gateway priority in OVN while its uplink has no carrier or is silent.

OVN chooses the gateway by the state of the tunnels between the hosts and ignores the uplink.
"""

import json
import logging
from collections.abc import Collection, Iterator

from meshctl.agent.instances.tunnels import SAVED_PRIORITY
from meshctl.agent.observer import record, uplink
from meshctl.agent.system import System

from . import neighbours, witnesses

_NO_CARRIER, _SILENT = "has no carrier", "is silent"
SETTLED = {_NO_CARRIER: 2, _SILENT: 0, "": 30}
"""Seconds for which the uplink must have a fault, or none, before the gateway moves. The observer has already waited.

Each move interrupts connections.
"""
RECHECK = 5
"""Seconds between checks of the gateway priority while the uplink has a fault.

The check is repeated because Incus resets the priority whenever Incus starts or a network is created.
"""

_NBCTL = ("ovn-nbctl", "--no-leader-only")

_log = logging.getLogger(__name__)


def uplink_fault(system: System, nic: str) -> str:
    """Return what is wrong with the uplink, or ""."""
    if not uplink.has_carrier(system, nic):
        return _NO_CARRIER
    return _SILENT if record.reports(system, uplink.SILENT) else ""


def changes(listing: str, *, carrier: bool) -> Iterator[str]:
    """Yield the ovn-nbctl arguments that update the gateway priorities in `listing`.

    Without a carrier, each priority is saved and set to 0. With a carrier, the saved priority is restored.
    """
    for (_, uuid), priority, (_, ids) in json.loads(listing)["data"]:
        saved = dict(ids).get(SAVED_PRIORITY)
        if carrier and saved:
            yield from ("--", "set", "HA_Chassis", uuid, f"priority={saved}")
            yield from ("--", "remove", "HA_Chassis", uuid, "external_ids", SAVED_PRIORITY)
        elif priority and not carrier:
            yield from ("--", "set", "HA_Chassis", uuid, "priority=0", f'external_ids:{SAVED_PRIORITY}="{priority}"')


def adjust(system: System, name: str, fault: str) -> None:
    """Lower or restore this host's gateway priority in all OVN networks. Raises OSError if ovn-nbctl fails."""
    find = ("--format=json", "--columns=_uuid,priority,external_ids", "find", "HA_Chassis", f'chassis_name="{name}"')
    if words := list(changes(system.run(*_NBCTL, *find), carrier=not fault)):
        system.run(*_NBCTL, *words)
        _log.warning("the uplink %s", f"{fault}, so another host becomes the gateway" if fault else "is back")


def complete_networks(system: System, witness_names: Collection[str]) -> None:
    """Correct the OVN settings that Incus does not manage. Raises OSError if ovn-nbctl fails."""
    words = [
        *neighbours.changes(system.run(*_NBCTL, *neighbours.LIST)),
        *witnesses.changes(system.run(*_NBCTL, *witnesses.LIST), witness_names),
    ]
    if words:
        system.run(*_NBCTL, *words)


def main(system: System, name: str, nic: str, *witness_names: str) -> None:
    """Watch the uplink `nic` of the host `name` until the service is stopped. Each new error is logged once."""
    fault, due, last = None, 0.0, ""
    while True:
        if (now := uplink_fault(system, nic)) != fault:
            fault, due = now, system.monotonic() + SETTLED[now]
        if system.monotonic() >= due:
            due = system.monotonic() + RECHECK
            try:
                adjust(system, name, now)
                complete_networks(system, witness_names)
                neighbours.forget_silent(system, name)
                due, last = due if now else system.monotonic() + neighbours.EVERY, ""
            except OSError as error:
                if str(error) != last:
                    _log.warning("%s", last := str(error))
        system.sleep(1)
