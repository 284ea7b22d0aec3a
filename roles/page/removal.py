"""Remove the web server of the status page from a host. The packages stay installed."""

from meshctl.contract.cluster import Cluster
from meshctl.contract.removal import Removal
from meshctl.host.base import Host
from meshctl.services import page_server
from meshctl.services.systemd import resident
from meshctl.services.systemd.removal import erase, present
from meshctl.topology import Node

from .files import DIRECTORY
from .packages import PRESET, finish_installation

TRACES = (DIRECTORY, PRESET, resident.unit_file(page_server.UNIT))
"""The paths of which one exists as long as a host has anything of this role."""


async def remove(node: Node, host: Host, cluster: Cluster) -> None:
    """Stop the server, and delete its configuration, the hash of the password and the last page."""
    del node, cluster
    if await present(host, *TRACES):
        reason = "the host no longer serves the status page"
        await finish_installation(host)
        await resident.retire(host, page_server.UNIT, page_server.DIRECTORY, reason=reason)
        await erase(host, DIRECTORY, reason=reason)


REMOVAL = Removal(remove=remove)
