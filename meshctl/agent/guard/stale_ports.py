"""Delete the logical ports that Incus has left in OVN, so that their addresses can be used again.

Before 6.0.6, Incus does not delete the port of an instance that stops on a network without an uplink. The port keeps
its address out of the pool. If another instance gets that address, OVN sends its packets to the old port.
"""

import json
import logging
import re
from dataclasses import dataclass
from typing import Any

from meshctl.agent import database
from meshctl.agent.system import System

EVERY = 10
"""Seconds between two checks. A port must be stale in two checks, because it is also down while its instance starts."""

_NBCTL = ("ovn-nbctl", "--no-leader-only")
LIST = ("--format=json", "--columns=name,up,addresses,dynamic_addresses", "list", "Logical_Switch_Port")
_NAME = re.compile(r"(incus-net\d+)-instance-([0-9a-f-]{36})-.+")

_log = logging.getLogger(__name__)


@dataclass(frozen=True)
class Port:
    """The logical port of an instance's NIC."""

    name: str
    instance: str
    """The `volatile.uuid` of the instance."""
    up: bool
    addresses: frozenset[tuple[str, str]]
    """The port's IP addresses, each with the name of its network in OVN."""


def watch(system: System) -> None:
    """Delete stale ports until the service is stopped, and log each new error once."""
    suspects: set[str] = set()
    last = ""
    while True:
        try:
            suspects, last = delete_confirmed(system, suspects), ""
        except OSError as error:
            suspects = set()
            if str(error) != last:
                _log.warning("the ports in OVN cannot be checked: %s", last := str(error))
        system.sleep(EVERY)


def delete_confirmed(system: System, suspects: set[str]) -> set[str]:
    """Delete the `suspects` that are still stale, and return the names of the other stale ports."""
    stale = _stale(system)
    for name in sorted(stale & suspects):
        system.run(*_NBCTL, "--if-exists", "lsp-del", name)
        _log.warning("deleted the stale port %s from OVN", name)
    return stale - suspects


def _stale(system: System) -> set[str]:
    """Return the ports that are down, and whose instance is deleted or whose address belongs to a port that is up."""
    ports = parse_ports(system.run(*_NBCTL, *LIST))
    if not (down := [port for port in ports if not port.up]):
        return set()
    in_use = {address for port in ports if port.up for address in port.addresses}
    instances = {uuid for (uuid,) in system.sql(database.INSTANCE_UUIDS)[0]}
    return {port.name for port in down if port.instance not in instances or port.addresses & in_use}


def parse_ports(listing: str) -> list[Port]:
    """Parse the output of `ovn-nbctl` for LIST, and return the ports of instances."""
    ports = []
    for name, up, fixed, dynamic in json.loads(listing)["data"]:
        if match := _NAME.fullmatch(name):
            words = {word for entry in (*_entries(fixed), *_entries(dynamic)) for word in entry.split()[1:]}
            ports.append(Port(name, match[2], up is True, frozenset((match[1], one) for one in words - {"dynamic"})))
    return ports


def _entries(column: Any) -> list[str]:
    """Return the members of an OVSDB set of strings. A set with one member is written as that member."""
    return [column] if isinstance(column, str) else list(column[1])
