"""Support for OSPFv2 (RFC 2328), which routes IPv4."""

from collections.abc import Sequence
from typing import Any, ClassVar

from meshctl.services.parsing import parser
from meshctl.topology import Node, Port, Topology

from .igp import Igp, Interface, Speaker
from .parse import CHAIN, Adjacency


class Ospf(Igp):
    """The OSPFv2 protocol, with which neighbouring hosts exchange IPv4 routes over each mesh cable."""

    label: ClassVar[str] = "OSPF"
    daemon: ClassVar[str] = "ospfd"
    template: ClassVar[str] = "ospf.j2"
    families: frozenset[int] = frozenset({4})
    up: ClassVar[str] = "Full"
    kernel: ClassVar[frozenset[str]] = frozenset({"ospf", "188"})
    neighbours: ClassVar[str] = "show ip ospf neighbor json"
    interfaces: ClassVar[str] = "show ip ospf interface json"
    details: ClassVar[tuple[str, ...]] = ("show ip ospf json", interfaces)
    found: tuple[str, ...] = ("show ip route ospf json",)
    database: ClassVar[str] = "show ip ospf database"
    block: ClassVar[str] = "router ospf"
    avoid: ClassVar[str] = "max-metric router-lsa administrative"
    cost: ClassVar[str] = "ip ospf cost"

    def routers(self, topology: Topology, node: Node) -> frozenset[str]:
        """Return the node's router id."""
        del topology
        return frozenset({str(node.router_id)})

    def address(self, port: Port) -> str:
        """Return the neighbour's IPv4 address on this port.

        The address and the NIC together identify an adjacency, even if several cables lead to the same neighbour.
        """
        return port.neighbour

    def adjacencies(self, answers: Sequence[Any]) -> tuple[Adjacency, ...] | None:
        lists = [one["neighbors"] for one in answers if isinstance(one, dict) and _is_dict(one.get("neighbors"))]
        return neighbours(lists[0]) if lists else None

    def speaker(self, answers: Sequence[Any]) -> Speaker | None:
        own = [one for one in answers if isinstance(one, dict) and "routerId" in one and _V3_ONLY not in one]
        all_ = [one["interfaces"] for one in answers if isinstance(one, dict) and _is_dict(one.get("interfaces"))]
        if not own and not all_:
            return None
        return speaker(own[0] if own else {}, all_[0] if all_ else {})


_V3_ONLY = "routerIsStubRouter"
"""The JSON key that distinguishes the output of `show ipv6 ospf6 json` from that of `show ip ospf json`."""


def _is_dict(value: Any) -> bool:
    return isinstance(value, dict)


@parser
def neighbours(value: Any) -> tuple[Adjacency, ...]:
    """Parse the "neighbors" object of `show ip ospf neighbor json`.

    `ifaceName` has the form `NIC:ADDRESS`. FRR 8.1 uses the key `address` instead of `ifaceAddress`.
    """
    return tuple(
        Adjacency(
            router,
            str(e["ifaceAddress"] if "ifaceAddress" in e else e["address"]),
            str(e["ifaceName"]).split(":")[0],
            _state(e),
        )
        for router, entries in value.items()
        for e in entries
    )


@parser
def speaker(own: Any, interfaces: Any) -> Speaker:
    """Parse ospfd's state from `show ip ospf json` and the "interfaces" of `show ip ospf interface json`."""
    return Speaker(
        str(own.get("routerId", "")),
        any(area.get("originStubMaxDistRouterLsa", False) for area in own.get("areas", {}).values()),
        {
            name: Interface(one["cost"], one["mtuBytes"], one["bandwidthMbit"], one.get("keychain") == CHAIN)
            for name, one in interfaces.items()
            if "cost" in one
        },
    )


def _state(entry: dict[str, object]) -> str:
    # `converged` is only useful when it is "Full"; `nbrState` ("ExStart/-") shows where an adjacency is stuck.
    return str(entry.get("nbrState") or entry.get("state") or entry.get("converged")).split("/")[0]
