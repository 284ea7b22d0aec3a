"""Metrics for the links, FRR and OVN on this host."""

import json
import re
import socket
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from meshctl.services.instances import tunnels
from meshctl.services.onhost import ANSWER, Daemons

from .sample import Settings, sample

_NEIGHBOURS = {"ospfd": "ip ospf", "ospf6d": "ipv6 ospf6", "fabricd": "openfabric"}
_AVOIDED = re.compile(
    r"max-metric router-lsa administrative|stub-router administrative|set-overload-bit$", re.MULTILINE
)
_DATABASES = {"nb": "OVN_Northbound", "sb": "OVN_Southbound"}


def links(settings: Settings, daemons: Daemons) -> Iterator[str]:
    """Report whether each cable carries small and full-MTU packets, and whether bond members and the uplink are up."""
    for port in settings["ports"]:
        whole = daemons.reaches("-Mdo", f"-s{port['payload']}", *port["reach"])
        yield sample("link_up", whole or daemons.reaches(*port["reach"]), cable=port["cable"], device=port["nic"])
        yield sample("link_whole_mtu", whole, cable=port["cable"])
        for nic in port["strands"]:
            state = Path("/sys/class/net", nic, "operstate")
            yield sample("strand_up", state.exists() and state.read_text() == "up\n", cable=port["cable"], device=nic)
    if nic := settings["uplink"]:
        state = Path("/sys/class/net", nic, "operstate")
        yield sample("uplink_up", state.exists() and "down" not in state.read_text())
    yield sample("network_change_pending", Path(settings["pending"]).exists())


def frr(settings: Settings, _daemons: Daemons) -> Iterator[str]:
    """Report the routing adjacencies, and whether this host advertises that transit traffic should avoid it."""
    if settings["ports"]:
        _vty("zebra", "show version")
    for daemon in settings["routers"]:
        _, neighbours, config = _vty(daemon, "enable", f"show {_NEIGHBOURS[daemon]} neighbor json", "write terminal")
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


def _vty(daemon: str, *commands: str) -> list[str]:
    """Send commands to an FRR daemon's vty socket and return the responses.

    This avoids vtysh, which takes 0.1 s to start. Each response ends with three NUL bytes and a status byte.
    """
    answers = []
    with socket.socket(socket.AF_UNIX) as link:
        link.settimeout(ANSWER)
        link.connect(f"/run/frr/{daemon}.vty")
        for command in commands:
            link.sendall(f"{command}\0".encode())
            response = b""
            while response[-4:-1] != b"\0\0\0":
                if not (more := link.recv(1 << 16)):
                    raise OSError(f"{daemon} closed the connection")
                response += more
            answers.append(response[:-4].decode())
    return answers


def ovn(settings: Settings, daemons: Daemons) -> Iterator[str]:
    """Report the state of this host's chassis and, on a voter, of both OVN database servers."""
    for name, schema in _DATABASES.items() if settings.get("voter", True) else ():
        output = daemons.run("ovn-appctl", "-T5", "-t", f"/run/ovn/ovn{name}_db.ctl", "cluster/status", schema)
        yield sample("ovn_connected", "Status: cluster member" in output and "Leader: unknown" not in output, part=name)
        yield sample("ovn_voters", len(re.findall(r"^ +\S+ \(\S+ at ", output, re.MULTILINE)), part=name)
    output = daemons.run("ovn-appctl", "-T5", "-t", "ovn-controller", "connection-status")
    yield sample("ovn_connected", output.strip() == "connected", part="ovn-controller")
    daemons.run("ovs-appctl", "-T5", "version")
    output = daemons.run("ovs-vsctl", "-t5", "get", "open", ".", "external_ids:system-id", "external_ids:ovn-encap-ip")
    yield sample("ovn_chassis_right", output.replace('"', "").split() == [settings["host"], settings["address"]])
    for address, up in tunnels.sessions(daemons.run(*tunnels.COMMAND)).items():
        yield sample("ovn_tunnel_up", up, remote=address)
