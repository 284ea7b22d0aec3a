"""Refuse edits of the links that cannot be applied to a running cluster."""

from collections.abc import AsyncIterator

from meshctl.contract.cluster import Cluster
from meshctl.contract.edits import Edits
from meshctl.errors import RefusedError
from meshctl.topology import Topology
from meshctl.topology.connectivity import parts

from .bonds import bonded_ports

_IN_SYSFS = {"mode": "mode", "lacp_rate": "lacp_rate", "hash": "xmit_hash_policy", "min_links": "min_links"}


async def refusals(cluster: Cluster) -> AsyncIterator[RefusedError]:
    """Yield an error if the cluster would leave the management NIC too early, or if an existing bond would change."""
    if cluster.earlier and all(_leaves_management(old, cluster.topology) for old in cluster.earlier):
        yield RefusedError(
            cluster.leader.name,
            "the hosts would stop using the management NIC before the new cables carry their traffic",
            advice="Keep `segment` while you add the cables, and run bootstrap. Then delete it in a second run.",
        )
    async for refusal in _bond_refusals(cluster):
        yield refusal


def _leaves_management(old: Topology, new: Topology) -> bool:
    """Return whether cables replace a segment on the management NIC that the hosts depend on."""
    shared = {i for i, cable in enumerate(old.cables) if cable.on_management}
    if not shared or any(cable.shared for cable in new.cables):
        return False
    removed = {node.name for node in old.nodes} - {node.name for node in new.nodes}
    return len(parts(old, without_nodes=removed, without_cables=shared)) > 1


async def _bond_refusals(cluster: Cluster) -> AsyncIterator[RefusedError]:
    """Yield an error for each edited bond setting, because networkd and ifupdown2 apply them only at creation."""
    before = [
        ((n.name, port.under), port.bond) for old in cluster.earlier for n in old.nodes for port in bonded_ports(n)
    ]
    for node, port in [(one, end) for one in cluster.topology.nodes for end in bonded_ports(one)]:
        for key, file in _IN_SYSFS.items():
            value = getattr(port.bond, key)
            if any(place == (node.name, port.under) and getattr(old, key) != value for place, old in before):
                result = await cluster.host(node).query(
                    ["cat", f"/sys/class/net/{port.under}/bonding/{file}"], ok=(0, 1)
                )
                if (words := result.stdout.split()) and words[0] != str(value):
                    yield RefusedError(
                        node.name,
                        f"{port.under} has {key} set to {words[0]}, which cannot be changed while the bond exists",
                        advice="Undo the edit, or edit one cable at a time. "
                        "If doctor reports that the cluster tolerates the loss of this cable, run "
                        f"`ip link del {port.under}` on {node.name}, do the same at the other end, and run bootstrap.",
                    )


EDITS = Edits(refusals=refusals)
