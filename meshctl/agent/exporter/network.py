"""Metrics for the links, FRR and OVN on this host."""

import json
import re
from collections.abc import Iterator
from functools import partial
from typing import Any

from meshctl.agent.instances import tunnels
from meshctl.agent.system import ANSWER, System

from .sample import Settings, sample

_NEIGHBOURS = {"ospfd": "ip ospf", "ospf6d": "ipv6 ospf6", "fabricd": "openfabric"}
_AVOIDED = re.compile(
    r"max-metric router-lsa administrative|stub-router administrative|set-overload-bit$", re.MULTILINE
)
_DATABASES = {"nb": "OVN_Northbound", "sb": "OVN_Southbound"}


def links(settings: Settings, system: System) -> Iterator[str]:
    """Report whether each cable carries small and full-MTU packets, and whether bond members and the uplink are up."""
    for port in settings["ports"]:
        whole = system.reaches("-Mdo", f"-s{port['payload']}", *port["reach"])
        yield sample("link_up", whole or system.reaches(*port["reach"]), cable=port["cable"], device=port["nic"])
        yield sample("link_whole_mtu", whole, cable=port["cable"])
        for nic in port["strands"]:
            state = system.path(f"/sys/class/net/{nic}/operstate")
            yield sample("strand_up", state.exists() and state.read_text() == "up\n", cable=port["cable"], device=nic)
    if nic := settings["uplink"]:
        state = system.path(f"/sys/class/net/{nic}/operstate")
        yield sample("uplink_up", state.exists() and "down" not in state.read_text())
    yield sample("network_change_pending", system.path(settings["pending"]).exists())


def frr(settings: Settings, system: System) -> Iterator[str]:
    """Report the routing adjacencies, and whether this host advertises that transit traffic should avoid it."""
    if settings["ports"]:
        system.frr("zebra", "show version")
    for daemon in settings["routers"]:
        _, neighbours, config = system.frr(
            daemon, "enable", f"show {_NEIGHBOURS[daemon]} neighbor json", "write terminal"
        )
        full = list(adjacent_nics(json.loads(neighbours or "{}")))
        for port in settings["ports"]:
            wanted = sum(other["nic"] == port["nic"] for other in settings["ports"])
            yield sample("adjacency_up", full.count(port["nic"]) >= wanted, cable=port["cable"], daemon=daemon)
        yield sample("host_avoided", bool(_AVOIDED.search(config)), daemon=daemon)


def adjacent_nics(data: Any) -> Iterator[str]:
    """Yield the NIC of each established adjacency in FRR's JSON, whose layout varies by daemon and version."""
    if isinstance(data, dict):
        nic = data.get("ifaceName") or data.get("interfaceName") or data.get("interface")
        if nic and str(data.get("nbrState") or data.get("state")).startswith(("Full", "Up")):
            yield nic.partition(":")[0]
        data = list(data.values())
    for part in data if isinstance(data, list) else ():
        yield from adjacent_nics(part)


def ovn(settings: Settings, system: System) -> Iterator[str]:
    """Report the state of this host's chassis and, on a voter, of both OVN database servers."""
    ask = partial(system.run, seconds=ANSWER)
    for name, schema in _DATABASES.items() if settings.get("voter", True) else ():
        output = ask("ovn-appctl", "-t", f"/run/ovn/ovn{name}_db.ctl", "cluster/status", schema)
        yield sample("ovn_connected", "Status: cluster member" in output and "Leader: unknown" not in output, part=name)
        yield sample("ovn_voters", len(re.findall(r"^ +\S+ \(\S+ at ", output, re.MULTILINE)), part=name)
    output = ask("ovn-appctl", "-t", "ovn-controller", "connection-status")
    yield sample("ovn_connected", output.strip() == "connected", part="ovn-controller")
    ask("ovs-appctl", "version")
    output = ask("ovs-vsctl", "get", "open", ".", "external_ids:system-id", "external_ids:ovn-encap-ip")
    yield sample("ovn_chassis_right", output.replace('"', "").split() == [settings["host"], settings["address"]])
    for address, up in tunnels.sessions(system.run(*tunnels.COMMAND)).items():
        yield sample("ovn_tunnel_up", up, remote=address)
