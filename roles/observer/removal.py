"""Remove the observer from a host, before Ceph and the mesh are removed."""

from meshctl.agent.observer.record import UNIT
from meshctl.contract.cluster import Cluster
from meshctl.contract.removal import Removal
from meshctl.host.base import Host
from meshctl.services.observer.files import SETTINGS
from meshctl.services.systemd import resident
from meshctl.topology import Node


async def remove(_node: Node, host: Host, _cluster: Cluster) -> None:
    """Stop and remove the service."""
    await resident.retire(host, UNIT, SETTINGS, reason="the cluster is being destroyed")


REMOVAL = Removal(remove=remove)
