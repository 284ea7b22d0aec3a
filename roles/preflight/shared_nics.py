"""Check the interfaces that the host shares with the mesh or with instances in the LAN."""

from collections.abc import Iterator, Mapping
from ipaddress import ip_interface

from meshctl.contract.role import Problem
from meshctl.topology import Node, Topology
from meshctl.topology.lans import lan_attachments

from .parse import Nic


def problems(topology: Topology, node: Node, nics: Mapping[str, Nic]) -> Iterator[Problem]:
    """Yield the reasons why the segment or a `lan` network cannot use its interface."""
    name = node.management_device if node.lan_ports else node.management_trunk
    if nic := nics.get(name) or nics.get(node.management_nic):
        yield from _segment_problems(node, nic)
    created = {node.management_bridge, node.uplinked and node.uplink_nic, *dict((*node.pins, *node.paths))}
    bridged = lan_attachments(topology, node)
    for one in node.attachments:
        if parent := nics.get(one.parent):
            yield from _parent_problems(node, one.network, parent) if one in bridged and not one.vlan else ()
        elif one.parent not in created | {port.under for port in node.ports}:
            yield Problem(
                node.name, f"there is no NIC {one.parent} for the network {one.network}", one.parent, ", ".join(nics),
                "ip -br link", f"Correct `nic` or `nodes` in incus.networks.{one.network}.", final=True,
            )  # fmt: skip


def _segment_problems(node: Node, nic: Nic) -> Iterator[Problem]:
    mtu = max((port.mtu for port in node.ports if port.on_management), default=0)
    if mtu > nic.mtu:
        yield Problem(
            node.name, f"the MTU of {nic.name} is too small for the segment", str(mtu), str(nic.mtu),
            f"ip link show {nic.name}", f"Set `mtu: {nic.mtu}` in the `segment` section.", final=True,
        )  # fmt: skip
    own = [one.network for one in map(ip_interface, nic.subnets) if one.ip == node.management_address]
    for port in node.lan_ports:
        if not any(ip_interface(port.peer_ip).ip in network for network in own):
            yield Problem(
                node.name, f"{port.peer} is not in the subnet of {nic.name}",
                f"{node.management} and {port.peer_ip} in one subnet", ", ".join(nic.subnets), "ip -br addr",
                "Connect the hosts through a VLAN of your switch or provider, and set `segment.vlan`.", final=True,
            )  # fmt: skip


def _parent_problems(node: Node, network: str, nic: Nic) -> Iterator[Problem]:
    """Yield a problem if putting the interface into a bridge would take it away from the host or from OVN."""
    addresses = [one for one in nic.subnets if not ip_interface(one).is_link_local]
    if nic.kind == "bridge" or not (addresses or nic.name == node.uplink_nic):
        return
    advice = f"Remove the addresses from the host's configuration of {nic.name}, or use a different NIC."
    if nic.name == node.uplink_nic:
        advice = "Set `bridge: br-uplink` in the `uplink` section."
    elif nic.name == node.management_nic:
        advice = f"Set `bridge: br-lan` in incus.networks.{network}, so that meshctl creates a bridge."
    yield Problem(
        node.name, f"the network {network} cannot share {nic.name}", "a Linux bridge, or an unused NIC",
        ", ".join(addresses) or "the uplink", f"ip -d addr show {nic.name}", advice, final=True, refused=True,
    )  # fmt: skip
