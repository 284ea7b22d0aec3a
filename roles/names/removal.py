"""Remove the name server from a host. The package nsd stays installed."""

from meshctl.contract.cluster import Cluster
from meshctl.contract.removal import Removal
from meshctl.host.base import Host
from meshctl.services.systemd import agent, resident
from meshctl.services.systemd.removal import give_back, present
from meshctl.topology import Node

from .files import CONFIG, PRESET, PUBLISHER, SERVER


async def remove(node: Node, host: Host, cluster: Cluster) -> None:
    """Stop the services and delete their files. The preset goes last, so that an interrupted removal continues."""
    del node, cluster
    if await present(host, PRESET):
        reason = "the host no longer serves the names of instances"
        await agent.remove_service(host, PUBLISHER, reason=reason)
        await resident.retire(host, SERVER, reason=reason)
        await give_back(host, [CONFIG, PRESET], reason=reason)


REMOVAL = Removal(remove=remove)
