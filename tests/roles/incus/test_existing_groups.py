"""Incus' cluster groups that `import` writes down."""

import json

from meshctl.roles.incus.existing import EXISTING, GROUPS
from tests.clusters import cluster_of
from tests.roles import golden


async def test_groups_are_named():
    cluster = cluster_of(golden.topology("triangle"))
    groups = [{"name": "default", "members": ["node1"]}, {"name": "fast", "members": ["node1"], "config": {}}]
    cluster.leader.on(f"incus query {GROUPS}".replace("?", "[?]"), json.dumps(groups))
    found = await EXISTING.look(cluster)
    assert found.keys == {("incus", "groups", "fast"): ["node1"]}
