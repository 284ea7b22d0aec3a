"""Change the management network on one host at a time."""

import asyncio

from meshctl.contract.cluster import Cluster
from meshctl.errors import ConnectionLost, HostError, LostLockError, RefusedError
from meshctl.host.base import Host
from meshctl.services.network import deadman, lan_bond
from meshctl.topology import Node

from . import bond, lan


class ChangeQueue:
    """A queue that creates the bond and the bridge on one host at a time, and stops after the first host that fails."""

    def __init__(self) -> None:
        self._lock = asyncio.Lock()
        self._failed = ""

    async def converge(self, node: Node, host: Host, cluster: Cluster) -> None:
        """Change this host when its turn comes, unless an earlier host has failed."""
        if not (node.management_bridge or node.bond or await lan_bond.read_record(host)):
            return
        async with self._lock:
            if self._failed:
                raise HostError(host.name, f"the NIC was not changed, because the same change failed on {self._failed}")
            try:
                await converge(node, host, cluster)
            except (RefusedError, ConnectionLost, LostLockError):  # After a loss, the run repeats the step.
                raise
            except HostError:
                self._failed = node.name
                raise


async def converge(node: Node, host: Host, cluster: Cluster) -> None:
    """Give a host the bond and the bridge of its topology, after the rollback of any unconfirmed change."""
    if await deadman.unconfirmed(host):
        cluster.pending()  # The host may look finished, but its timer would take the change back.
        await deadman.take_back(host)
        cluster.note(f"{node.name}: rolled back a network change that an interrupted run left unconfirmed")
    created = await lan_bond.read_record(host)
    if node.bond or created:
        await bond.converge(node, host, cluster, created)
    else:
        await lan.converge(node, host, cluster)
