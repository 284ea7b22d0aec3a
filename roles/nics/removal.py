"""Take the management NIC out of its bridge, with automatic rollback if the host is cut off."""

from meshctl.contract.cluster import Cluster
from meshctl.contract.removal import Removal
from meshctl.host.base import Host
from meshctl.services.network import deadman
from meshctl.services.systemd.removal import present
from meshctl.topology import Node

from . import lan

_PATHS = (lan.NETDEV, lan.PORT, f"{lan.DIRECTORY}/*.network.d/{lan.DROP_IN}", lan.INTERFACES, lan.HOOK)
_NAMES = ("sh", "-c", 'sed -n "s/^# bridge //p" "$@" 2>/dev/null; :', "names", lan.NETDEV, lan.HOOK)


async def holdings(node: Node, host: Host, cluster: Cluster) -> list[str]:
    """List the bridge that removal would delete, if meshctl created one."""
    del node, cluster
    return [f"the bridge {bridge}, whose addresses return to {nic}" for bridge, nic in await _created_bridges(host)]


async def remove(node: Node, host: Host, cluster: Cluster) -> None:
    """Delete meshctl's bridge and return its addresses to the NIC, regardless of the current topology."""
    del node
    if await deadman.unconfirmed(host):
        await deadman.take_back(host)
    for bridge, nic in await _created_bridges(host):
        before, paths = (await lan.read_devices(host)).get(bridge), await present(host, *_PATHS)
        program = "ifupdown" if lan.HOOK in paths else "networkd"
        arguments = ["delete", program, bridge, nic, lan.awaited_addresses(before), *paths]
        deadline = deadman.deadline(cluster.topology, deadman.OUTAGE_DEADLINE)
        async with deadman.guarded(host, paths, {nic, bridge}, deadline=deadline) as guard:
            await guard.detach(lan.SCRIPT, arguments, reason=f"{nic} gets its addresses back from the bridge {bridge}")


async def _created_bridges(host: Host) -> list[tuple[str, str]]:
    """Return the (bridge, NIC) pairs that meshctl's files on the host record."""
    lines = (await host.query(_NAMES)).stdout.splitlines()
    return [(bridge, nic) for bridge, _, nic in (line.partition(" ") for line in lines)]


REMOVAL = Removal(holdings=holdings, remove=remove)
