"""Check bonds against the state that the kernel's bonding driver shows in /sys."""

from collections.abc import Iterator, Mapping

from meshctl.contract.role import Problem
from meshctl.host.base import Host
from meshctl.services.network.bonds import Bond, read_states
from meshctl.topology import Node, Port, Topology

from .parse import Link


def bonded_ports(node: Node) -> list[Port]:
    """Return the node's ports that are bonds."""
    return [port for port in node.ports if port.bond]


async def read_bonds(node: Node, host: Host) -> dict[str, Bond]:
    """Read the state of the node's configured bonds, omitting those that do not exist on the host."""
    return await read_states(host, {port.under: [plug.nic for plug in port.members] for port in bonded_ports(node)})


def check(
    topology: Topology, node: Node, bonds: Mapping[str, Bond], links: Mapping[str, Mapping[str, Link]]
) -> Iterator[Problem]:
    """Yield the problems with one host's bonds. `links` contains the interfaces of all hosts, by host name."""
    for port in bonded_ports(node):
        if bond := bonds.get(port.under):
            yield from _mode(node, port, bond)
            yield from _strands(topology, node, port, bond)
            if port.bond and port.bond.mode == "802.3ad" == bond.mode:
                yield from _lacp(topology, node, port, bond, links.get(port.peer, {}))


def _mode(node: Node, port: Port, bond: Bond) -> Iterator[Problem]:
    if port.bond and bond.mode != port.bond.mode:
        yield Problem(
            node.name, f"{port.under} has the wrong bond mode", port.bond.mode, bond.mode, _show(port),
            "The mode of an existing bond cannot be changed. "
            f"Run `ip link del {port.under}` on {node.name}, then run bootstrap.",
        )  # fmt: skip


def _strands(topology: Topology, node: Node, port: Port, bond: Bond) -> Iterator[Problem]:
    cable = topology.cables[port.cable].label
    for plug in port.members:
        if not bond.members.get(plug.nic, False):
            yield Problem(
                node.name, f"a member of the bond {_cable(node, port)} is down: {node.name}:{plug.nic} <-> {plug.peer}",
                "link at both ends", f"{port.under} sees no link on {plug.nic}", _show(port),
                f"Check that the cable is plugged in and that {port.peer} is switched on.",
            ).with_alert("strand-down", host=node.name, device=plug.nic, cable=cable)  # fmt: skip


def _lacp(topology: Topology, node: Node, port: Port, bond: Bond, far: Mapping[str, Link]) -> Iterator[Problem]:
    alive = sum(bond.members.values())
    mac = far[port.peer_nic].mac if port.peer_nic in far else ""
    if not bond.has_partner:
        yield Problem(
            node.name, f"LACP has no partner on {_cable(node, port)}", "a partner",
            f"{port.under} has partner {bond.partner or 'none'}: no LACP at the other end", _show(port),
            f"Check that {port.peer}:{port.peer_nic} is an 802.3ad bond and that any switch in between uses LACP.",
        )  # fmt: skip
    elif bond.ports < alive:
        yield Problem(
            node.name, f"LACP uses {bond.ports} of {alive} members of {_cable(node, port)}", f"{alive} ports",
            f"{bond.ports} in the active aggregator", _show(port),
            "All members of a bond must have the same speed and lead to the same host or switch port group.",
        )  # fmt: skip
    elif mac and bond.partner != mac and not topology.cables[port.cable].switch:
        yield Problem(
            node.name, f"LACP has an unknown partner on {_cable(node, port)}", f"partner {mac} ({port.peer})",
            f"partner {bond.partner}", _show(port), "A device between the two hosts, probably a switch, runs LACP.",
        )  # fmt: skip


def _cable(node: Node, port: Port) -> str:
    return f"{node.name}:{port.nic} <-> {port.peer}:{port.peer_nic}"


def _show(port: Port) -> str:
    return f"cat /proc/net/bonding/{port.under}"
