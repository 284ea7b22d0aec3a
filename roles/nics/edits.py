"""Refuse a new bridge that would cut a host off from the mesh."""

from collections.abc import AsyncIterator

from meshctl.contract.cluster import Cluster
from meshctl.contract.edits import Edits
from meshctl.errors import RefusedError


async def refusals(cluster: Cluster) -> AsyncIterator[RefusedError]:
    """Yield an error for each host whose address would move to a bridge on which its routing does not run yet."""
    for node in cluster.topology.nodes:
        before = [one for old in cluster.earlier for one in old.nodes if one.name == node.name and one.lan_ports]
        bridge = node.management_bridge
        if bridge and before and all(bridge not in one.lan_interfaces for one in before):
            yield RefusedError(
                node.name,
                f"the cluster's traffic uses {node.management_nic}, and cannot follow its address to {bridge}",
                advice=f"Write `bridge: {before[0].lan_interfaces[-1]}` instead.",
            )


EDITS = Edits(refusals=refusals)
