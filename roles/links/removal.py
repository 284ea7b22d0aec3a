"""Remove the addresses from a host's cables and loopback, with automatic rollback if the host is cut off."""

from meshctl.contract.cluster import Cluster
from meshctl.contract.removal import Removal
from meshctl.host.base import Host
from meshctl.services.network import deadman, networkd
from meshctl.services.parsing import parse_output
from meshctl.services.systemd.removal import erase
from meshctl.topology import Node

from . import netplan, networkmanager
from .parse import links
from .release import release
from .renderers import read_holdings
from .role import SHOW_ADDRESSES


async def holdings(node: Node, host: Host, cluster: Cluster) -> list[str]:
    """List the mesh addresses that removal would delete from the host."""
    del node, cluster
    return [f"{address} on {holding.device}" for holding in await read_holdings(host) for address in holding.addresses]


async def remove(node: Node, host: Host, cluster: Cluster) -> None:
    """Remove the addresses and files of all earlier runs. The host rolls back if this makes it unreachable."""
    del node
    if await deadman.unconfirmed(host):
        await deadman.take_back(host)
    reason = "the cluster is being destroyed"
    await networkmanager.give_back(host, reason=reason)
    held = await read_holdings(host)
    if not held:
        return
    now = parse_output(host.name, SHOW_ADDRESSES, links, (await host.query(SHOW_ADDRESSES)).stdout)
    paths = {holding.path for holding in held}
    deadline = deadman.deadline(cluster.topology)
    async with deadman.guarded(host, paths, {holding.device for holding in held}, deadline=deadline):
        await release(host, held, now, (), reason=reason)
        await erase(host, *paths, reason=reason)
        if netplan.PATH in paths:
            await host.run(netplan.GENERATE, reason=reason)
        if (await host.query(["systemctl", "is-active", "systemd-networkd.service"], ok=None)).ok:
            await networkd.reload(host, reason=reason)


REMOVAL = Removal(holdings=holdings, remove=remove)
