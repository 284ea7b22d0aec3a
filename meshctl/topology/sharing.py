"""Decide how the uplink, the `lan` networks and the host itself share a host's interfaces."""

from meshctl.topology.cabling import Attachment, Uplinked
from meshctl.topology.document import Document, NodeSection, Uplink
from meshctl.topology.interfaces import LAN_BRIDGE, may_be_bridge, vlan_parent
from meshctl.topology.networks import NetworkSection

UPLINK_BRIDGE = "br-uplink"
"""The default bridge for an uplink that OVN shares with BGP or with instances."""

WITNESS_STUB = "br-witness"

Place = tuple[str, int | None]
"""An interface, and the id of a VLAN on it."""


def uplink_interfaces(document: Document, node: str) -> Uplinked | None:
    """Return the interfaces of a host's uplink. A witness has none, unless the hosts are BGP routers."""
    uplink, section = document.uplink, document.nodes[node]
    if uplink is None or (section.witness and not uplink.bgp):
        return None
    # Incus takes over a plain NIC, but it leaves a bridge and everything else on that bridge intact.
    nic = _uplink_plug(uplink, section)
    shared = (nic, uplink.vlan) in _places(document, node).values() and (uplink.vlan or not may_be_bridge(nic))
    default = LAN_BRIDGE if (nic, uplink.vlan) == (section.management_nic, None) else UPLINK_BRIDGE
    return Uplinked(nic, uplink.vlan, uplink.bridge or (default if uplink.bgp or shared else None))


def _uplink_plug(uplink: Uplink, section: NodeSection) -> str:
    """Return the interface that connects a host to the uplink network, below the uplink's VLAN and bridge."""
    management = vlan_parent(section.management_nic) if uplink.vlan else section.management_nic
    return section.uplink_nic or uplink.nic or management


def management_bridge(document: Document, node: str) -> str | None:
    """Return the name of the bridge that meshctl creates on a host's management NIC, if it needs one."""
    section, uplink = document.nodes[node], uplink_interfaces(document, node)
    if uplink and uplink.tagged == section.management_nic:
        return uplink.bridge
    for name, place in _places(document, node).items():
        network = document.incus.networks[name]
        if network.type == "lan" and place == (section.management_nic, None) and not section.witness:
            return network.bridge or (None if may_be_bridge(section.management_nic) else LAN_BRIDGE)
    return None


def attachments(document: Document, node: str) -> tuple[Attachment, ...]:
    """Return where each `lan` and `macvlan` network leaves a host. A NIC that meshctl bridges stands for its bridge."""
    section, uplink = document.nodes[node], uplink_interfaces(document, node)
    bridges: dict[Place, str | None] = {(section.management_nic, None): management_bridge(document, node)}
    if uplink:
        bridges[uplink.plug, uplink.vlan] = uplink.bridge
    return tuple(
        Attachment(name, bridge, None) if (bridge := bridges.get(place)) else Attachment(name, *place)
        for name, place in _places(document, node).items()
    )


def _places(document: Document, node: str) -> dict[str, Place]:
    return {name: _place(document, node, one) for name, one in document.incus.networks.items() if one.in_lan}


def _place(document: Document, node: str, network: NetworkSection) -> Place:
    section, uplink = document.nodes[node], document.uplink
    if section.witness:
        return section.management_nic, None
    if nic := network.nic_of(node):
        return nic, network.vlan
    if uplink:
        return _uplink_plug(uplink, section), network.vlan or uplink.vlan
    return vlan_parent(section.management_nic) if network.vlan else section.management_nic, network.vlan
