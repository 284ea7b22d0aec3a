"""CephFS on fake hosts: made once, with a metadata server on each; taken over where its pools are named."""

from functools import partial
from pathlib import Path

import pytest

from meshctl.contract.cluster import Cluster
from meshctl.errors import RefusedError
from meshctl.roles.ceph_fs.maintenance import drain, restore
from meshctl.roles.ceph_fs.role import CephFsRole
from meshctl.topology import Topology, loads
from tests.clusters import cluster_of
from tests.fakes.ceph import CephHost, World, changes
from tests.roles import golden

TRIANGLE = (golden.TOPOLOGIES / "triangle.yaml").read_text()


def mesh(filesystems: str = "{shared: {}}") -> Topology:
    return loads(f"{TRIANGLE}\nceph: {{filesystems: {filesystems}}}\n", Path("t.yaml"))


@pytest.fixture
def cluster() -> Cluster:
    world = World(pools={f"cephfs.shared.{name}": {"size": 3, "min_size": 2} for name in ("meta", "data")})
    hosts = [CephHost(name=f"node{n}", world=world) for n in (1, 2, 3)]
    for host in hosts:
        folder = f"/var/lib/ceph/mds/ceph-{host.name}"
        there = partial(host.on, f"test -s {folder}/keyring")
        there(status=1).on(f"sh -c * sh {folder} mds.{host.name} 10 mon *", then=there)
    new = {"prefix": "fs new", "fs_name": "shared", "metadata": "cephfs.shared.meta", "data": "cephfs.shared.data"}
    words = " ".join(list(new.values())[1:])
    hosts[0].on(f"ceph --connect-timeout 10 fs new {words}", then=lambda: world.answer(new))
    return cluster_of(mesh(), hosts)


async def bootstrap(cluster: Cluster, topology: Topology) -> CephFsRole:
    role = CephFsRole(topology)
    await cluster.each(lambda node, host: role.apply(node, host, cluster))
    return role


async def test_made_once_with_a_server_on_each_host(cluster: Cluster) -> None:
    assert next(p.what for p in await CephFsRole(mesh()).verify(cluster)) == "there is no file system 'shared'"
    role = await bootstrap(cluster, mesh())
    assert await role.verify(cluster) == []
    assert cluster.leader.world.servers == ["node1", "node2", "node3"]
    for host in cluster.hosts.values():
        host.forget()
    await bootstrap(cluster, mesh())
    assert changes(cluster.hosts.values()) == []


async def test_without_file_systems_nothing_is_asked(cluster: Cluster) -> None:
    cluster.leader.world.refused["fs dump"] = 5
    role = await bootstrap(cluster, golden.topology("triangle"))
    assert await role.verify(cluster) == []
    assert changes(cluster.hosts.values()) == []


async def test_snapshots_are_forbidden_and_allowed_again(cluster: Cluster) -> None:
    await bootstrap(cluster, mesh("{shared: {snapshots: false}}"))
    (problem,) = await CephFsRole(mesh()).verify(cluster)
    assert (problem.expected, problem.seen) == ("allowed", "not allowed")
    role = await bootstrap(cluster, mesh())
    assert await role.verify(cluster) == []


async def test_a_file_system_on_other_pools_is_refused_until_they_are_named(cluster: Cluster) -> None:
    world = cluster.leader.world
    world.pools |= {"old_meta": {"size": 3}, "old_data": {"size": 3}}
    world.filesystems["shared"] = {"pools": ("old_meta", "old_data"), "snapshots": True}
    with pytest.raises(RefusedError, match="uses different pools than configured: old_data, old_meta"):
        await bootstrap(cluster, mesh())
    role = await bootstrap(cluster, mesh("{shared: {metadata: {pool: old_meta}, data: {pool: old_data}}}"))
    assert await role.verify(cluster) == []


async def test_another_server_takes_over_in_maintenance(cluster: Cluster) -> None:
    await bootstrap(cluster, mesh())
    node, host = cluster.topology.nodes[0], cluster.leader
    host.on("systemctl stop ceph-mds@node1.service")
    await drain(node, host, cluster)
    assert cluster.leader.world.servers == ["node2", "node3"]
    assert [p.host for p in await CephFsRole(mesh()).verify(cluster)] == ["node1"]
    await restore(node, host, cluster)
    assert await CephFsRole(mesh()).verify(cluster) == []
