"""The addresses at which the agents look for a host that has vanished from the mesh."""

from collections import Counter

from meshctl.topology import Node, Topology


def lan_addresses(topology: Topology, node: Node) -> dict[str, str]:
    """Return the management addresses of the other hosts by name.

    An address is left out if another machine may answer for it, because several hosts share it or it is a loopback.
    """
    uses = Counter(one.management for one in topology.nodes)
    others = (one for one in topology.nodes if one != node and uses[one.management] == 1)
    return {one.name: one.management for one in others if not _is_loopback(one.management)}


def _is_loopback(address: str) -> bool:
    return address in {"localhost", "::1"} or address.startswith("127.")
