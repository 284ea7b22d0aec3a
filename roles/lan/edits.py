"""Refuse edits that would take the LAN away from instances."""

from collections.abc import AsyncIterator

from meshctl.contract.cluster import Cluster
from meshctl.contract.edits import Edits
from meshctl.errors import RefusedError
from meshctl.services.incus import creation
from meshctl.topology import Topology


async def refusals(cluster: Cluster) -> AsyncIterator[RefusedError]:
    """Yield an error for each network with instances that joins or leaves a LAN, or changes its VLAN."""
    wanted = _lans(cluster.topology)
    for name in sorted(
        {name for old in cluster.earlier for name, _ in _lans(old) ^ wanted if name in old.incus.networks}
    ):
        network = await creation.network(cluster.leader, name)
        paths = network.used_by if network else ()
        if users := [path.rpartition("/")[2] for path in paths if path.startswith("/1.0/instances/")]:
            yield RefusedError(
                cluster.leader.name,
                f"the network {name} cannot be deleted or get a different type or VLAN; {users[0]} uses it",
                advice=f"Undo the edit, or first move its instances to another network (`incus network show {name}`).",
            )


def _lans(topology: Topology) -> set[tuple[str, int | None]]:
    return {(name, one.vlan) for name, one in topology.incus.networks.items() if one.type == "lan"}


EDITS = Edits(refusals=refusals)
