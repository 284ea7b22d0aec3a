"""Make the OVN routers of Incus networks forget the MAC addresses of neighbours that have become silent.

OVN keeps these addresses forever. If the upstream router were replaced, traffic from instances would still be sent to
the MAC address of the old router.

OVN's own option `mac_binding_age_threshold` is not used. With it, ovn-controller 25.03.0 to 25.03.2 sends ARP requests
with the router's MAC address from every host, so the switch delivers inbound packets to hosts that are not the gateway.
"""

import json
import re
from collections.abc import Iterator

from meshctl.agent.system import System

from .databases import SBCTL

LIST = ("--format=json", "--columns=name,options", "list", "Logical_Router")
EVERY = 60
"""Seconds between two checks. A neighbour is silent if no frame of it has arrived for that long."""

_OPTION, _FORMER_VALUE = "mac_binding_age_threshold", "120"
_FDB_ENTRY = re.compile(r"^\s*\S+\s+\d+\s+([0-9a-f:]{17})\s+(\d+)$", re.MULTILINE)


def changes(listing: str) -> Iterator[str]:
    """Yield the ovn-nbctl arguments that remove the expiry time that meshctl 0.2.0 gave the routers."""
    for name, (_, options) in json.loads(listing)["data"]:
        if name.startswith("incus-net") and dict(options).get(_OPTION) == _FORMER_VALUE:
            yield from ("--", "--if-exists", "remove", "Logical_Router", name, "options", _OPTION)


def forget_silent(system: System, name: str) -> None:
    """Delete the MAC bindings of silent neighbours from the routers whose gateway is the host `name`.

    Only the gateway receives the frames that neighbours send to a router. OVN asks for a deleted address again when
    the next packet needs it. Raises OSError if a command fails.
    """
    if not (bindings := _gateway_bindings(system, name)):
        return
    heard = set(_heard_addresses(system))
    silent = [uuid for uuid, mac in bindings.items() if mac not in heard]
    if silent:
        system.run(*SBCTL, "--if-exists", "destroy", "MAC_Binding", *silent)


def _gateway_bindings(system: System, name: str) -> dict[str, str]:
    """Return the MAC address of each binding, by UUID, on the router ports whose gateway is the host `name`."""
    listing = system.run(
        *(*SBCTL, "--format=json"),
        *("--", "--columns=_uuid", "find", "Chassis", f'name="{name}"'),
        *("--", "--columns=logical_port,chassis", "find", "Port_Binding", "type=chassisredirect"),
        *("--", "--columns=_uuid,logical_port,mac", "list", "MAC_Binding"),
    )
    own, gateways, bindings = (json.loads(line)["data"] for line in listing.splitlines() if line.strip())
    ports = {port.removeprefix("cr-") for port, chassis in gateways if [chassis] in own}
    return {uuid: mac for (_, uuid), port, mac in bindings if port in ports and port.startswith("incus-net")}


def _heard_addresses(system: System) -> Iterator[str]:
    """Yield the MAC addresses from which this host's uplink bridges have received a frame within `EVERY` seconds."""
    mappings = system.run("ovs-vsctl", "--if-exists", "get", "Open_vSwitch", ".", "external_ids:ovn-bridge-mappings")
    for bridge in re.findall(r':([^,"\s]+)', mappings):
        entries = _FDB_ENTRY.findall(system.run("ovs-appctl", "fdb/show", bridge))
        yield from (mac for mac, age in entries if int(age) < EVERY)
