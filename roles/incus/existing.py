"""Groups of members that were made by hand."""

from typing import Any

from meshctl.contract.cluster import Cluster
from meshctl.contract.existing import Existing, Inventory
from meshctl.services import incus as incusapi
from meshctl.services.parsing import parser

GROUPS = "/1.0/cluster/groups?recursion=1"


async def existing(cluster: Cluster) -> Inventory:
    """All but the one that every member is in."""
    found, stated = await incusapi.read(cluster.leader, GROUPS, groups), cluster.topology.incus.groups
    return Inventory({("incus", "groups", name): hosts for name, hosts in found.items() if name not in stated})


@parser
def groups(data: Any) -> dict[str, list[str]]:
    """Their members."""
    return {one["name"]: sorted(one["members"] or ()) for one in data if one["name"] != "default"}


EXISTING = Existing(look=existing)
