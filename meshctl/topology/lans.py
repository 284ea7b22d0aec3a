"""The names and addresses that belong to networks of type `lan`."""

import hashlib

from meshctl.topology.cabling import Attachment
from meshctl.topology.instance_resources import has_guest_as_router
from meshctl.topology.model import Node, Topology


def lan_attachments(topology: Topology, node: Node) -> list[Attachment]:
    """Return the connections of a host's `lan` networks. A witness has none."""
    networks = topology.incus.networks
    return [one for one in node.attachments if networks[one.network].type == "lan" and not node.witness]


def spare_macvlan_attachments(topology: Topology, node: Node) -> list[Attachment]:
    """Return the connections of a host's `macvlan` networks through NICs that the host does not use itself."""
    networks = topology.incus.networks
    own = {node.management_device, node.management_nic, node.management_trunk, node.uplink_nic, node.uplink_plug}
    return [one for one in node.attachments if networks[one.network].type == "macvlan" and one.parent not in own]


def patch_port(network: str) -> str:
    """Return the name of the interface that connects a network's bridge to the LAN. It leaves room for a suffix.

    >>> patch_port("home")
    'mlan4ea14058'
    """
    return f"mlan{hashlib.sha256(network.encode()).hexdigest()[:8]}"


def known_neighbours(topology: Topology, node: Node, attachment: Attachment) -> list[str]:
    """Return addresses that answer ARP probes in a `lan` network: its router, or else the other hosts.

    Linux answers such a probe for any of its IPv4 addresses on any interface, including the network's bridge. The
    loopbacks are preferred to the management addresses, which may be leased and need a request with a source.
    """
    network, uplink = topology.incus.networks[attachment.network], topology.uplink
    is_guest = has_guest_as_router(topology, attachment.network)  # It starts only after this check.
    if (network.gateway or network.gateway6) and not is_guest:
        return [str(one.ip) for one in (network.gateway, network.gateway6) if one]
    untagged = None if attachment.vlan else attachment.parent
    if uplink and untagged == node.uplink_nic and not is_guest:
        return [str(one.ip) for one in uplink.gateways]
    others = [other for other in topology.nodes if other.name != node.name]
    loopbacks = [str(other.loopback) for other in others if topology.has_ipv4 and not other.witness]
    if not loopbacks and untagged == node.management_device and all(other.management_address for other in others):
        return [other.management for other in others]
    return loopbacks


def may_be_management_network(topology: Topology, node: Node, attachment: Attachment) -> bool:
    """Return whether a `lan` or `macvlan` network is, or can be, the network of a host's management address."""
    if _interface(attachment) in {node.management_nic, node.management_device}:
        return True
    network, address = topology.incus.networks[attachment.network], node.management_address
    subnets = [one.network for one in (network.gateway, network.gateway6) if one]
    if subnets and address:
        return any(address in subnet for subnet in subnets)
    return attachment.vlan is None


def reaches_segment(topology: Topology, node: Node, attachment: Attachment) -> bool:
    """Return whether the instances of a `lan` or `macvlan` network can send frames into the mesh's `segment`.

    An instance on an untagged interface can tag its frames itself, so it also reaches the VLANs of that interface.
    """
    port = next((one for one in node.ports if one.shared), None)
    if port is None:
        return False
    if port.in_lan:
        return may_be_management_network(topology, node, attachment)
    interface = _interface(attachment)
    return interface in {port.nic, port.under} or (port.on_management and interface == node.management_bridge)


def _interface(attachment: Attachment) -> str:
    return f"{attachment.parent}.{attachment.vlan}" if attachment.vlan else attachment.parent
