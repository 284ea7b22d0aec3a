"""The probe that lists the networks from which this host's instances are cut off. Healing moves such instances."""

from collections.abc import Mapping
from typing import Any

from meshctl.agent.instances.capacity import ALL_OVN_NETWORKS
from meshctl.agent.system import System

from . import record, uplink
from .daemons import FAILED
from .record import Reading

FIGURE = "cut_off"
EVERY = 3
_SWITCH_DAEMONS = frozenset({"ovs-vswitchd", "ovsdb-server"})


def read(system: System, settings: Mapping[str, Any]) -> Reading:
    """Read the state. The setting `lan_ports` has the NIC of each `lan` or `macvlan` network."""
    faults = found.faults if (found := record.current(system)) else []
    silent = {one.part for one in faults if one.issue == uplink.SILENT}
    networks = [
        network
        for network, nic in settings["lan_ports"].items()
        if nic in silent or not uplink.has_carrier(system, nic)
    ]
    if any(one.issue == FAILED and one.part in _SWITCH_DAEMONS for one in faults):
        networks.append(ALL_OVN_NETWORKS)
    return Reading(figures={FIGURE: networks})


def cut_off_networks(system: System) -> frozenset[str]:
    """Return the networks that this host's current record lists."""
    found = record.current(system)
    return frozenset(found.figures.get(FIGURE, ()) if found else ())
