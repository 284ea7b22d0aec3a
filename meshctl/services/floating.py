"""Find the host that holds the floating address, and move the address away from a host."""

import asyncio

from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import answer_or_error
from meshctl.host.base import Host
from meshctl.services.systemd.units import start_units, units
from meshctl.topology import Node

UNIT = "meshctl-floating.service"
SOCKET = "meshctl-floating-incus.socket"
RELAY = "meshctl-floating-incus.service"

_TAKEOVER = 20.0
"""The timeout for another host to take the address, in seconds. An election takes at most four seconds."""


async def holds_address(host: Host, address: str) -> bool:
    """Return whether any interface of the host has the address."""
    return bool((await host.query(["ip", "-o", "addr", "show", "to", address])).stdout)


async def holders(cluster: Cluster) -> list[str]:
    """Return the names of the reachable hosts that hold the floating address."""
    if not (floating := cluster.topology.floating):
        return []
    queries = (answer_or_error(holds_address(host, str(floating.address))) for host in cluster.hosts.values())
    return [name for name, held in zip(cluster.hosts, await asyncio.gather(*queries), strict=True) if held is True]


async def leave_election(node: Node, host: Host, cluster: Cluster) -> None:
    """Stop the host's keepalived, and wait until another host holds the address if any can."""
    if not cluster.topology.floating or not await _runs_keepalived(host):
        return
    others = (answer_or_error(_runs_keepalived(other)) for name, other in cluster.hosts.items() if name != node.name)
    has_successor = True in await asyncio.gather(*others)
    await host.run(["systemctl", "stop", UNIT], reason="the floating address must be on another host")

    async def unassigned() -> str:
        return "" if set(await holders(cluster)) - {node.name} else "no other host holds it"

    if has_successor:
        await host.until("the floating address to move", unassigned, timeout=_TAKEOVER)


async def rejoin_election(node: Node, host: Host, cluster: Cluster) -> None:
    """Start the host's keepalived if it is enabled. The address stays on its current host."""
    del node
    if cluster.topology.floating and (unit := (await units(host, UNIT))[UNIT]).enabled and not unit.runs:
        await start_units(host, UNIT, reason="the host may hold the floating address again")


async def _runs_keepalived(host: Host) -> bool:
    return (await units(host, UNIT))[UNIT].runs
