"""Find the hosts that have an instance's root disk open."""

import re
from collections.abc import AsyncIterator
from typing import Any

from meshctl.backup.incus import catalog
from meshctl.backup.incus.volumes import OSD_POOL
from meshctl.contract.cluster import Cluster
from meshctl.topology import Topology

Json = Any
_WATCHER = re.compile(r"watcher=(?:v[12]:)?\[?([0-9a-f.:]+?)\]?:\d+/")


async def watchers(cluster: Cluster, instance: Json) -> AsyncIterator[str]:
    """Yield a sentence for each client that `rbd status` lists for the RBD images of an instance."""
    item = catalog.Item("instance", instance["project"], "instances", instance["name"], instance)
    if pool := (await catalog.rbd_pools(cluster.leader)).get(item.pool):
        for image in (f"{pool[OSD_POOL]}/{name}" for name in item.images):
            # Status 2 is ENOENT: Incus may already have deleted one of a virtual machine's two images.
            status = await cluster.leader.query(["rbd", "status", image], ok=(0, 2))
            for address in dict.fromkeys(_WATCHER.findall(status.stdout)):
                yield f"{_client_name(cluster.topology, address)} has {image} open"


def _client_name(topology: Topology, address: str) -> str:
    for node in topology.nodes:
        own = [node.loopback, node.loopback6, *(port.address.ip for port in node.ports if port.address)]
        if address in map(str, own):
            return f"{node.name} ({address})"
    return address
