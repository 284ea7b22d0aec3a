"""Remove the gateway watch service from a host, before OVN is removed."""

from meshctl.contract.cluster import Cluster
from meshctl.contract.removal import Removal
from meshctl.host.base import Host
from meshctl.services.systemd import resident
from meshctl.topology import Node

from .role import UNIT


async def remove(node: Node, host: Host, cluster: Cluster) -> None:
    """Stop and remove the service."""
    del node, cluster
    await resident.retire(host, UNIT, reason="the cluster is being destroyed")


REMOVAL = Removal(remove=remove)
