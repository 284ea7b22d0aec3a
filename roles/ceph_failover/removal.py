"""Remove the route watch from a host, before Ceph and the mesh are removed."""

from meshctl.contract.cluster import Cluster
from meshctl.contract.removal import Removal
from meshctl.host.base import Host
from meshctl.services.systemd import resident
from meshctl.topology import Node

from .role import SETTINGS, UNIT


async def remove(_node: Node, host: Host, _cluster: Cluster) -> None:
    """Stop and remove the service."""
    await resident.retire(host, UNIT, SETTINGS, reason="the cluster is being destroyed")


REMOVAL = Removal(remove=remove)
