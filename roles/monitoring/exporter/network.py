"""Links, FRR and OVN, as this host has them."""

import json
import re
import socket
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from meshctl.services.onhost import ANSWER, Daemons

from .sample import Settings, sample

_NEIGHBOURS = {"ospfd": "ip ospf", "ospf6d": "ipv6 ospf6", "fabricd": "openfabric"}
_AVOIDED = re.compile(
    r"max-metric router-lsa administrative|stub-router administrative|set-overload-bit$", re.MULTILINE
)
_DATABASES = {"nb": "OVN_Northbound", "sb": "OVN_Southbound"}


def links(settings: Settings, daemons: Daemons) -> Iterator[str]:
    """Whether each cable carries anything, and its whole MTU; the wires of bonds."""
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
    """Adjacencies, and whether others are told to avoid this host."""
    if settings["ports"]:
        _vty("zebra", "show version")
    for daemon in settings["routers"]:
        _, told, config = _vty(daemon, "enable", f"show {_NEIGHBOURS[daemon]} neighbor json", "write terminal")
        full = list(adjacent(json.loads(told or "{}")))
        for port in settings["ports"]:
            wanted = sum(other["nic"] == port["nic"] for other in settings["ports"])
            yield sample("adjacency_up", full.count(port["nic"]) >= wanted, cable=port["cable"], daemon=daemon)
        yield sample("host_avoided", bool(_AVOIDED.search(config)), daemon=daemon)


def adjacent(told: Any) -> Iterator[str]:
    """The NIC of every whole adjacency, wherever a daemon and its version have them in their answer."""
    if isinstance(told, dict):
        nic = told.get("ifaceName") or told.get("interfaceName") or told.get("interface")
        if nic and str(told.get("nbrState") or told.get("state")).startswith(("Full", "Up")):
            yield nic.partition(":")[0]
        told = list(told.values())
    for part in told if isinstance(told, list) else ():
        yield from adjacent(part)


def _vty(daemon: str, *commands: str) -> list[str]:
    """As vtysh asks, whose start alone costs a tenth of a second. An answer ends with three NULs and a status."""
    answers = []
    with socket.socket(socket.AF_UNIX) as link:
        link.settimeout(ANSWER)
        link.connect(f"/run/frr/{daemon}.vty")
        for command in commands:
            link.sendall(f"{command}\0".encode())
            told = b""
            while told[-4:-1] != b"\0\0\0":
                if not (more := link.recv(1 << 16)):
                    raise OSError(f"{daemon} ended the connection")
                told += more
            answers.append(told[:-4].decode())
    return answers


def ovn(settings: Settings, daemons: Daemons) -> Iterator[str]:
    """Both databases' servers, and the chassis."""
    for name, schema in _DATABASES.items():
        told = daemons.run("ovn-appctl", "-T5", "-t", f"/run/ovn/ovn{name}_db.ctl", "cluster/status", schema)
        yield sample("ovn_connected", "Status: cluster member" in told and "Leader: unknown" not in told, part=name)
        yield sample("ovn_voters", len(re.findall(r"^ +\S+ \(\S+ at ", told, re.MULTILINE)), part=name)
    told = daemons.run("ovn-appctl", "-T5", "-t", "ovn-controller", "connection-status")
    yield sample("ovn_connected", told.strip() == "connected", part="ovn-controller")
    daemons.run("ovs-appctl", "-T5", "version")
    told = daemons.run("ovs-vsctl", "-t5", "get", "open", ".", "external_ids:system-id", "external_ids:ovn-encap-ip")
    yield sample("ovn_chassis_right", told.replace('"', "").split() == [settings["host"], settings["address"]])
