"""Read which of a host's cables its routing protocols use."""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from meshctl.host.base import Host
from meshctl.services.network import vtysh
from meshctl.services.parsing import parse_output, parser
from meshctl.topology import Node, Port

_QUESTIONS = (
    ("ospfd", "show ip ospf neighbor json"),
    ("ospf6d", "show ipv6 ospf6 neighbor json"),
    ("fabricd", "show openfabric neighbor json"),
)
_ESTABLISHED = frozenset({"Full", "Up"})
_EXCHANGING = frozenset({"ExStart", "Exchange", "Loading"})
"""The OSPF states of a neighbour that hears this host. Unequal MTUs keep it in the first two (RFC 2328, 10.6)."""


@dataclass(frozen=True, slots=True)
class Adjacency:
    """A neighbour of one routing protocol on one interface."""

    protocol: str
    nic: str
    neighbour: str
    """The router id in OSPF, or the host name in OpenFabric."""
    state: str

    @property
    def established(self) -> bool:
        """Whether the protocol can route over the adjacency."""
        return self.state in _ESTABLISHED

    @property
    def two_way(self) -> bool:
        """Whether both ends hear each other, so that the adjacency is established once their MTUs are equal."""
        return self.state in _ESTABLISHED | _EXCHANGING

    @property
    def label(self) -> str:
        """The name of the adjacency in messages, which does not depend on its state."""
        return f"{self.protocol} neighbour {self.neighbour} on {self.nic}"

    def is_on(self, node: Node, port: Port, peer: Node) -> bool:
        """Return whether the adjacency uses this port. A port on the shared switch has one for every peer."""
        nics = node.lan_interfaces if port.in_lan else (port.nic,)
        return self.nic in nics and (not port.shared or self.neighbour == str(peer.router_id))


async def read_adjacencies(host: Host) -> tuple[Adjacency, ...] | None:
    """Return the host's adjacencies, or None if no routing protocol runs there."""
    result = await vtysh.ask_daemons(host, *_QUESTIONS)
    return parse_output(host.name, result.argv, adjacencies, result.stdout)


@parser
def adjacencies(text: str) -> tuple[Adjacency, ...] | None:
    """Parse the JSON neighbour tables of ospfd, ospf6d and fabricd. Return None if there is no table."""
    tables = [one for one in vtysh.answers(text) if isinstance(one, dict) and one.keys() & {"neighbors", "areas"}]
    return tuple(adjacency for table in tables for adjacency in _entries(table)) if tables else None


def _entries(table: dict[str, Any]) -> Iterator[Adjacency]:
    neighbours = table.get("neighbors", [])
    if isinstance(neighbours, dict):
        for router, entries in neighbours.items():
            for entry in entries:
                state = str(entry.get("nbrState") or entry.get("state")).split("/")[0]
                yield Adjacency("OSPF", str(entry["ifaceName"]).split(":")[0], router, state)
    else:
        for entry in neighbours:
            yield Adjacency("OSPFv3", str(entry["interfaceName"]), str(entry["neighborId"]), str(entry["state"]))
    for area in table.get("areas", ()):
        for circuit in area.get("circuits", ()):
            if "adj" in circuit:
                yield Adjacency("OpenFabric", str(circuit["interface"]), str(circuit["adj"]), str(circuit["state"]))
