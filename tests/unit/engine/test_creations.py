"""Before it asks, a bootstrap names the disks that it would overwrite."""

from meshctl.engine.discovery import roles_of
from meshctl.engine.foresight import list_creations
from meshctl.engine.limits import EVERYTHING, Limits
from meshctl.engine.plan import bootstrap_plan
from tests.clusters import cluster_of
from tests.fakes.disk_facts import label, told
from tests.roles import golden

TRIANGLE = golden.topology("triangle")


async def creations(limits):
    """Return the sentences for a cluster in which only node2 has an OSD."""
    cluster = cluster_of(TRIANGLE)
    for host in cluster.hosts.values():
        host.on("sh -s -- /dev/sdb", told("/dev/sdb", model="MX500", serial=host.name))
    cluster.hosts["node2"].on("sh -s -- /dev/sdb", told("/dev/sdb", label("0" * 36, ceph_fsid="a", whoami="0")))
    roles = roles_of(TRIANGLE)
    plan = bootstrap_plan(TRIANGLE, roles, limits).without({role.name for role in roles if not role.is_in_topology()})
    return list(await list_creations(plan, cluster))


async def test_each_empty_disk_is_named_with_its_host_model_and_size():
    assert await creations(EVERYTHING) == [
        f"{node}: /dev/sdb (MX500, {node}, 8.6 GB) will be overwritten for Ceph" for node in ("node1", "node3")
    ]


async def test_a_limited_run_names_only_the_disks_that_it_reaches():
    assert [line[:5] for line in await creations(Limits(nodes=frozenset({"node3"})))] == ["node3"]
    assert await creations(Limits(roles=frozenset({"frr"}))) == []
