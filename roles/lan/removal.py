"""Disconnect the `lan` networks of a host."""

from meshctl.contract.cluster import Cluster
from meshctl.contract.removal import Removal
from meshctl.host.base import Host
from meshctl.services.systemd.removal import present
from meshctl.topology import Node

from .role import SCRIPT, disconnect


async def holdings(node: Node, host: Host, cluster: Cluster) -> list[str]:
    """List the connection that removal would delete."""
    del node, cluster
    return ["the instances' connection to the LAN"] if await present(host, SCRIPT) else []


async def remove(node: Node, host: Host, cluster: Cluster) -> None:
    """Remove the service and its devices."""
    del node, cluster
    await disconnect(host, reason="the cluster is being destroyed")


REMOVAL = Removal(holdings=holdings, remove=remove)
