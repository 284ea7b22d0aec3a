"""Refuse to exclude a host from running instances while it still has some."""

from collections.abc import AsyncIterator

from meshctl.contract.cluster import Cluster
from meshctl.contract.edits import Edits
from meshctl.errors import RefusedError
from meshctl.services.incus.database import read_inventory


async def refusals(cluster: Cluster) -> AsyncIterator[RefusedError]:
    """Yield an error for each host with instances that was given `witness: true` or `instances: false`."""
    topology = cluster.topology
    before = {node.name for old in cluster.earlier for node in old.instance_hosts}
    for name in (node.name for node in topology.nodes if node.name in before and not node.runs_instances):
        if found := (await read_inventory(cluster.leader)).on(name):
            move = found[0].command("move", "--target", topology.instance_hosts[0].name)
            yield RefusedError(
                name,
                f"this host should run no instances, but it still has {', '.join(map(str, found))}",
                advice=f"Move each instance first, for example with `{move}`. Stop a container before you move it.",
            )


EDITS = Edits(refusals=refusals)
