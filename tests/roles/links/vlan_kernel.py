"""A fake kernel with VLAN interfaces and bonds."""

from meshctl.roles.links.iproute import commands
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


def told(node: Node, links: dict[str, Link]) -> list[str]:
    """Return the commands that bring these links to the node's configuration."""
    return [" ".join(argv) for _, argv in commands(devices(node), links)]
