"""`meshctl destroy` stops and removes this role's services before it removes Incus."""

from meshctl.contract.cluster import Cluster
from meshctl.contract.removal import Removal
from meshctl.host.base import Host
from meshctl.services.systemd import resident
from meshctl.topology import Node

from .service import SHUTDOWN_UNIT, UNIT


async def remove(node: Node, host: Host, cluster: Cluster) -> None:
    """Stop and remove the migration monitor and the shutdown service."""
    del node, cluster
    await resident.retire(host, SHUTDOWN_UNIT, reason="the cluster is being destroyed")
    await resident.retire(host, UNIT, reason="the cluster is being destroyed")


REMOVAL = Removal(remove=remove)
