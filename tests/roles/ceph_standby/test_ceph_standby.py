"""The ceph_standby role: its parser on captured output, apply and verify against fake hosts."""

from pathlib import Path

import pytest

from meshctl.roles.ceph_standby import parse
from meshctl.roles.ceph_standby.role import CephStandbyRole
from tests.clusters import cluster_of
from tests.fakes.ceph import CephHost, World, changes
from tests.roles import golden

DATA = Path(__file__).parent / "data"


def test_all_managers_of_a_real_cluster() -> None:
    assert parse.managers((DATA / "mgr_dump.json").read_text()) == {"node1", "node2", "node3"}


async def test_every_host_but_the_first_gets_one() -> None:
    mesh, world = golden.topology("triangle"), World(standbys=["node1"])
    hosts = [CephHost(name=node.name, world=world) for node in mesh.nodes]
    hosts[0].active.add("ceph-mgr@node1.service")
    hosts[0].enabled.add("ceph-mgr@node1.service")
    cluster, role = cluster_of(mesh, hosts), CephStandbyRole(mesh)
    assert [p.host for p in await role.verify(cluster)] == ["node2", "node3"]
    for _ in range(2):
        for node in mesh.nodes:
            await role.apply(node, cluster.host(node), cluster)
    assert world.standbys == ["node1", "node2", "node3"]
    assert len(changes(hosts)) == 4
    assert await role.verify(cluster) == []


@pytest.mark.parametrize("name", ["node3", "node1"])
async def test_the_key_of_a_host_that_joined_later_is_let_in(mesh, name) -> None:
    """The role ceph_mgr has started the manager of the first host before, but that manager could not log in."""
    world = World(standbys=[node.name for node in mesh.nodes if node.name != name], strangers={f"mgr.{name}"})
    cluster = cluster_of(mesh, [CephHost(name=node.name, world=world) for node in mesh.nodes])
    command = f"ceph --connect-timeout 10 auth import -i /var/lib/ceph/mgr/ceph-{name}/keyring"
    host, role = cluster.hosts[name].on(command), CephStandbyRole(mesh)
    await role.apply(mesh.node(name), host, cluster)
    assert [line for line in host.ran if "auth" in line] == [command]
    assert await role.verify(cluster) == []
