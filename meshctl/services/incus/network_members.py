"""The settings of Incus networks that differ from member to member."""

from meshctl.topology import Node
from meshctl.topology.lans import patch_port
from meshctl.topology.networks import NetworkSection

_PORTS = "bridge.external_interfaces"


def uplink_settings(node: Node) -> dict[str, str]:
    """Return a member's settings for the network of the `uplink` section."""
    return {"parent": node.uplink_nic or node.uplink_stub or ""}


def member_settings(node: Node, name: str, section: NetworkSection) -> dict[str, str]:
    """Return the setting that names a member's interface for a network in `incus.networks`, if it has one."""
    nic = next((one.parent for one in node.attachments if one.network == name), section.nic_of(node.name))
    if section.type == "lan":
        return {_PORTS: patch_port(name)}
    if not nic:
        return {}
    if section.type == "bridge":
        return {_PORTS: f"{patch_port(name)}/{nic}/{section.vlan}" if section.vlan else nic}
    return {"parent": nic}
