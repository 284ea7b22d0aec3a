"""Remove the floating address from a host. The keepalived package stays installed."""

from meshctl.contract.cluster import Cluster
from meshctl.contract.removal import Removal
from meshctl.host.base import Host
from meshctl.services.systemd.removal import give_back, stop
from meshctl.topology import Node

from .files import CHECK, CONFIG, UNIT_FILES


async def holdings(node: Node, host: Host, cluster: Cluster) -> list[str]:
    """List the floating address if the host is configured for it."""
    del node, cluster
    return ["the floating address"] if await host.read(CONFIG) else []


async def remove(node: Node, host: Host, cluster: Cluster) -> None:
    """Stop the units and delete their files. The configuration goes last, so that an interrupted removal continues."""
    if await holdings(node, host, cluster):
        reason = "the host no longer serves a floating address"
        await stop(host, *UNIT_FILES, reason=reason)
        await give_back(host, [*UNIT_FILES.values(), CHECK], reason=reason)
        await host.run(["systemctl", "daemon-reload"], reason=reason)
        await give_back(host, [CONFIG], reason=reason)


REMOVAL = Removal(holdings=holdings, remove=remove)
