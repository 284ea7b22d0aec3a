"""Remove the scheduled jobs before the cluster services that they depend on are removed. Backup archives are kept."""

from meshctl.contract.cluster import Cluster
from meshctl.contract.removal import Removal
from meshctl.host.base import Host
from meshctl.services.systemd.removal import erase, give_back, present, stop
from meshctl.services.systemd.resident import unit_file
from meshctl.topology import Node

from . import examiner
from .files import DIRECTORY, SERVICE, SOCKET, STATE, TIMER, UNITS


async def retire(host: Host, *, reason: str) -> None:
    """Stop the timers and the examiner, and remove their files.

    The program directory is removed last, because the next run uses it to detect an interrupted removal.
    """
    await examiner.retire(host, reason=reason)
    await stop(host, TIMER, SERVICE, SOCKET, reason=reason)
    await give_back(host, map(unit_file, UNITS), reason=reason)
    await erase(host, STATE, DIRECTORY, reason=reason)


async def holdings(node: Node, host: Host, cluster: Cluster) -> list[str]:
    """Describe the timers and logs that removal would delete from the host."""
    del node, cluster
    return ["the timers, and the logs of their runs"] if await present(host, STATE) else []


async def remove(node: Node, host: Host, cluster: Cluster) -> None:
    """Remove the timers from the host, even if the topology no longer configures any."""
    del node, cluster
    if await present(host, DIRECTORY):
        await retire(host, reason="the cluster is being destroyed")


REMOVAL = Removal(holdings=holdings, remove=remove)
