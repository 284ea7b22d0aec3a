"""Remove the addresses from a host's cables and loopback, with automatic rollback if the host is cut off."""

from contextlib import suppress

from meshctl.contract.cluster import Cluster
from meshctl.contract.removal import Removal
from meshctl.errors import ConnectionLost
from meshctl.host.base import Host
from meshctl.services.network import deadman, networkd
from meshctl.services.systemd.removal import erase
from meshctl.topology import Node

from . import netplan, networkmanager
from .kernel import read_links
from .release import release
from .renderers import read_holdings


async def holdings(node: Node, host: Host, cluster: Cluster) -> list[str]:
    """List the mesh addresses that removal would delete from the host."""
    del node, cluster
    return [f"{address} on {holding.device}" for holding in await read_holdings(host) for address in holding.addresses]


async def remove(node: Node, host: Host, cluster: Cluster) -> None:
    """Remove the addresses and files of all earlier runs. The host rolls back if this makes it unreachable."""
    if await deadman.unconfirmed(host):
        await deadman.take_back(host)
    reason = "the cluster is being destroyed"
    await networkmanager.give_back(host, reason=reason)
    held = await read_holdings(host)
    if not held:
        return
    now = await read_links(host)
    paths = {holding.path for holding in held}
    names = {holding.device for holding in held}
    outage = netplan.PATH in paths or not names.isdisjoint({node.management_nic, node.management_trunk})
    deadline = deadman.deadline(cluster.topology, deadman.OUTAGE_DEADLINE if outage else deadman.DEADLINE)
    async with deadman.guarded(host, paths, names, deadline=deadline):
        await release(host, held, now, (), reason=reason)
        await erase(host, *paths, reason=reason)
        if netplan.PATH in paths:
            await host.run(netplan.GENERATE, reason=reason)
        if (await host.query(["systemctl", "is-active", "systemd-networkd.service"], ok=None)).ok:
            with suppress(ConnectionLost):  # The reload may restart the DHCP client. The confirmation waits for it.
                await networkd.reload(host, reason=reason)


REMOVAL = Removal(holdings=holdings, remove=remove)
