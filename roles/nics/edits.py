"""Refuse a bridge or a bond that would cut a host off from the mesh, or instances off from the LAN."""

from collections.abc import AsyncIterator, Iterator, Sequence

from meshctl.contract.cluster import Cluster
from meshctl.contract.edits import Edits
from meshctl.errors import RefusedError
from meshctl.services.incus import creation
from meshctl.services.network import lan_bond
from meshctl.topology import Node, Topology
from meshctl.topology.interfaces import LAN_BRIDGE


async def refusals(cluster: Cluster) -> AsyncIterator[RefusedError]:
    """Yield an error for each host whose address would move to a device that the cluster's traffic cannot follow."""
    for node in cluster.topology.nodes:
        before = [one for old in cluster.earlier for one in old.nodes if one.name == node.name]
        for refusal in _routing_refusals(node, [one for one in before if one.lan_ports]):
            yield refusal
        if any(bool(one.bond) != bool(node.bond) for one in before):
            async for refusal in _macvlan_refusals(cluster, node):
                yield refusal


def _routing_refusals(node: Node, before: Sequence[Node]) -> Iterator[RefusedError]:
    """Yield an error if routing does not run yet on the bridge or the bond to which the host's address would move."""
    device = node.management_device
    if not before or any(device in one.lan_interfaces for one in before):
        return
    message = f"the cluster's traffic uses {before[0].management_nic}, and cannot follow its address to {device}"
    if node.management_bridge:
        yield RefusedError(node.name, message, advice=f"Write `bridge: {before[0].lan_interfaces[-1]}` instead.")
    elif node.bond or any(one.bond for one in before):
        advice = (
            f"Undo the edit, add a network of type `lan`, and run bootstrap. The address then stays on {LAN_BRIDGE}, "
            "and you can repeat the edit."
        )
        yield RefusedError(node.name, message, advice=advice)


async def _macvlan_refusals(cluster: Cluster, node: Node) -> AsyncIterator[RefusedError]:
    """Yield an error if a bond comes or goes below a `macvlan` network. The host does not list these interfaces."""
    if bool(await lan_bond.read_record(cluster.host(node))) == bool(node.bond):
        return
    for name in sorted({name for old in cluster.earlier for name in _macvlans_on_management(old, node.name)}):
        network = await creation.network(cluster.leader, name)
        paths = network.used_by if network else ()
        if users := [path.rpartition("/")[2] for path in paths if path.startswith("/1.0/instances/")]:
            yield RefusedError(
                node.name,
                f"the bond cannot be created or deleted below the macvlan network {name}; {users[0]} uses it",
                advice=f"Undo the edit, or first move its instances to another network (`incus network show {name}`).",
            )


def _macvlans_on_management(topology: Topology, name: str) -> list[str]:
    return [
        one.network
        for node in topology.nodes
        for one in node.attachments
        if node.name == name and topology.incus.networks[one.network].type == "macvlan"
        if one.parent in {node.management_nic, node.management_trunk}
    ]


EDITS = Edits(refusals=refusals)
