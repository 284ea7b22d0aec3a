"""A fake kernel with VLAN interfaces."""

from meshctl.roles.links.parse import Link
from meshctl.roles.links.wanted import devices
from meshctl.topology import Node


def kernel(node: Node) -> dict[str, Link]:
    """All as it should be."""
    return {
        device.name: Link(device.name, n, device.mtu or 1500, up=True, carrier=True,
                          addresses=frozenset(device.addresses), master=device.master or "")
        for n, device in enumerate(devices(node))
    }  # fmt: skip
