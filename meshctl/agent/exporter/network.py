"""Metrics for the cables and the routing adjacencies of this host."""

import json
from collections.abc import Iterator
from typing import Any

from meshctl.agent.system import System

from .sample import Settings, sample

_NEIGHBOURS = {"ospfd": "ip ospf", "ospf6d": "ipv6 ospf6", "fabricd": "openfabric"}


def links(settings: Settings, system: System) -> Iterator[str]:
    """Report whether each cable carries a ping."""
    for port in settings["ports"]:
        yield sample("link_up", system.reaches(*port["reach"]), cable=port["cable"], device=port["nic"])


def frr(settings: Settings, system: System) -> Iterator[str]:
    """Report whether each cable has a routing adjacency."""
    for daemon in settings["routers"]:
        _, neighbours = system.frr(daemon, "enable", f"show {_NEIGHBOURS[daemon]} neighbor json")
        full = list(adjacent_nics(json.loads(neighbours or "{}")))
        for port in settings["ports"]:
            wanted = sum(other["nic"] == port["nic"] for other in settings["ports"])
            yield sample("adjacency_up", full.count(port["nic"]) >= wanted, cable=port["cable"], daemon=daemon)


def adjacent_nics(data: Any) -> Iterator[str]:
    """Yield the NIC of each established adjacency in FRR's JSON, whose layout varies by daemon and version."""
    if isinstance(data, dict):
        nic = data.get("ifaceName") or data.get("interfaceName") or data.get("interface")
        if nic and str(data.get("nbrState") or data.get("state")).startswith(("Full", "Up")):
            yield nic.partition(":")[0]
        data = list(data.values())
    for part in data if isinstance(data, list) else ():
        yield from adjacent_nics(part)
