"""Check bonds against the state that the kernel's bonding driver shows in /sys."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from meshctl.contract.role import Problem
from meshctl.host.base import Host
from meshctl.services.parsing import parse_output, parser
from meshctl.topology import Node, Port, Topology

from .parse import Link

NO_PARTNER = "00:00:00:00:00:00"
"""The partner MAC address that a bond shows until it receives an LACP packet.

Until then, the bonding driver uses only one member of the bond.
"""

_READ = 'cd /sys/class/net && exec grep -sH "" $*'
_OF_BOND = ("mode", "active_slave", "ad_partner_mac", "ad_num_ports")
_STATUS = "bonding_slave/mii_status"


@dataclass(frozen=True, slots=True)
class Bond:
    """The state of one bond. Fields that do not apply to its mode are empty."""

    mode: str
    active: str
    partner: str
    """The MAC address of the LACP partner."""
    ports: int
    """The number of members in the active LACP aggregator."""
    members: Mapping[str, bool]
    """The link state of each member NIC."""


def bonded_ports(node: Node) -> list[Port]:
    """Return the node's ports that are bonds."""
    return [port for port in node.ports if port.bond]


async def read_bonds(node: Node, host: Host) -> dict[str, Bond]:
    """Read the state of the node's configured bonds, omitting those that do not exist on the host."""
    ports = bonded_ports(node)
    if not ports:
        return {}
    files = [f"{port.under}/bonding/{name}" for port in ports for name in _OF_BOND]
    files += [f"{plug.nic}/{_STATUS}" for port in ports for plug in port.members]
    result = await host.query(["sh", "-c", _READ, "bonds", *files], ok=(0, 1, 2))
    values = parse_output(host.name, result.argv, attributes, result.stdout)
    return {port.under: _bond(port, values) for port in ports if f"{port.under}/bonding/mode" in values}


@parser
def attributes(text: str) -> dict[str, str]:
    """Parse the output of `grep -H ""` on files in /sys/class/net into a mapping from path to content."""
    return dict(line.split(":", 1) for line in text.splitlines())


def _bond(port: Port, values: Mapping[str, str]) -> Bond:
    def of(name: str) -> str:
        return values.get(f"{port.under}/bonding/{name}", "").strip()

    links = {plug.nic: values.get(f"{plug.nic}/{_STATUS}", "") == "up" for plug in port.members}
    # `mode` contains the name and the number, such as "802.3ad 4".
    return Bond(of("mode").split(" ")[0], of("active_slave"), of("ad_partner_mac"), int(of("ad_num_ports") or 0), links)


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
    if bond.partner in {"", NO_PARTNER}:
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
