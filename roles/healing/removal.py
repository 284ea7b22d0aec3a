"""Remove the healing agent when the cluster is destroyed.

The agent is removed before Incus and Ceph. Otherwise it would mistake their removal from a host for a host failure.
"""

from meshctl.contract.cluster import Cluster
from meshctl.contract.removal import Removal
from meshctl.host.base import Host
from meshctl.services.systemd import resident
from meshctl.services.systemd.healer import UNIT
from meshctl.topology import Node


async def remove(node: Node, host: Host, cluster: Cluster) -> None:
    """Stop and remove the agent, even if the topology has disabled healing."""
    del node, cluster
    await resident.retire(host, UNIT, reason="the cluster is being destroyed")


REMOVAL = Removal(remove=remove)
