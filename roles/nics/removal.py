"""Take the management NIC out of its bond and its bridge, with automatic rollback if the host is cut off."""

from meshctl.contract.cluster import Cluster
from meshctl.contract.removal import Removal
from meshctl.host.base import Host
from meshctl.services.network import deadman, lan_bond
from meshctl.services.systemd.removal import present
from meshctl.topology import Node

from . import bond, lan


async def holdings(node: Node, host: Host, cluster: Cluster) -> list[str]:
    """List the bridge and the bond that removal would delete, if meshctl created them."""
    del node, cluster
    found = [f"the bridge {bridge}, whose addresses return to {nic}" for bridge, nic in await lan.created_bridges(host)]
    if created := await lan_bond.read_record(host):
        found.append(f"the bond {created.name}, whose addresses return to {created.installed_nic}")
    return found


async def remove(node: Node, host: Host, cluster: Cluster) -> None:
    """Delete meshctl's bridge and bond, and return the addresses to the NIC, regardless of the current topology."""
    del node
    if await deadman.unconfirmed(host):
        await deadman.take_back(host)
    if created := await lan_bond.read_record(host):
        await bond.remove(host, cluster, created)
        return
    for bridge, nic in await lan.created_bridges(host):
        before, paths = (await lan.read_devices(host)).get(bridge), await present(host, *lan.PATTERNS)
        program = "ifupdown" if lan.HOOK in paths else "networkd"
        arguments = ["delete", program, bridge, nic, lan.awaited_addresses(before), *paths]
        deadline = deadman.deadline(cluster.topology, deadman.OUTAGE_DEADLINE)
        async with deadman.guarded(host, paths, {nic, bridge}, deadline=deadline) as guard:
            await guard.detach(lan.SCRIPT, arguments, reason=f"{nic} gets its addresses back from the bridge {bridge}")


REMOVAL = Removal(holdings=holdings, remove=remove)
