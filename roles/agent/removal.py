"""Stop the service of the `agent` role before Incus is removed."""

from meshctl.contract.cluster import Cluster
from meshctl.contract.removal import Removal
from meshctl.host.base import Host
from meshctl.services.ceph import drain_watch
from meshctl.services.systemd import agent, resident
from meshctl.topology import Node

from .role import UNIT


async def remove(_node: Node, host: Host, _cluster: Cluster) -> None:
    """Stop the services, and delete all archives."""
    await drain_watch.stop(host)
    await resident.retire(host, UNIT, agent.DIRECTORY, reason="the cluster is being destroyed")


REMOVAL = Removal(remove=remove)
