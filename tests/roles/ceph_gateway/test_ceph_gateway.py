"""Object storage on fake hosts: keys stay there, everybody is made once, and a gateway restarts for another port."""

import json
from dataclasses import replace
from functools import partial
from pathlib import Path

import pytest

from meshctl.contract.cluster import Cluster
from meshctl.errors import CommandError
from meshctl.roles.ceph_gateway.existing import EXISTING
from meshctl.roles.ceph_gateway.gateways import drop_in
from meshctl.roles.ceph_gateway.maintenance import drain, restore
from meshctl.roles.ceph_gateway.removal import remove
from meshctl.roles.ceph_gateway.role import CephGatewayRole
from meshctl.topology import Topology, loads
from tests.clusters import cluster_of
from tests.fakes.ceph import CephHost, World, changes
from tests.roles import golden
from tests.roles.applying import apply_role, changes_of_next_run
from tests.roles.importing import imported

TRIANGLE = (golden.TOPOLOGIES / "triangle.yaml").read_text()
CAPS = "mon allow rw mgr allow rw osd allow rwx tag rgw *=*"


def mesh(gateway: str = "{users: [backup]}") -> Topology:
    return loads(f"{TRIANGLE}\nceph: {{gateway: {gateway}}}\n", Path("t.yaml"))


def unit(name: str) -> str:
    return f"ceph-radosgw@rgw.{name}.service"


@pytest.fixture
def cluster() -> Cluster:
    world, users = World(pools={".rgw.root": {"size": 3}}), []
    hosts = [CephHost(name=f"node{n}", world=world) for n in (1, 2, 3)]
    for host in hosts:
        folder = f"/var/lib/ceph/radosgw/ceph-rgw.{host.name}"
        there = partial(host.on, f"test -s {folder}/keyring")
        there(status=1).on(f"sh -c * sh {folder} client.rgw.{host.name} 10 {CAPS}", then=there)
        host.on(f"sh -c * sh {unit(host.name)} *").on(f"systemctl stop {unit(host.name)}")
        host.on("rados * stat meshctl", status=1, stderr=" error stat-ing meshctl: (2) No such file or directory")

    def add(name: str) -> None:
        users.append(name)
        hosts[0].on("radosgw-admin user list", json.dumps(users))
        hosts[0].on(
            "python3 - *", json.dumps({"faults": dict.fromkeys(("node1", "node2", "node3"), ""), "users": users})
        )

    hosts[0].on("radosgw-admin user list", "[]")
    hosts[0].on("python3 - *", status=22, stderr="could not fetch user info: no such user\n")
    hosts[0].on("sh -c * sh meshctl --caps=metadata=read", then=partial(add, "meshctl"))
    hosts[0].on("sh -c * sh backup", then=partial(add, "backup"))
    return cluster_of(mesh(), hosts)


async def bootstrap(cluster: Cluster, topology: Topology) -> CephGatewayRole:
    return await apply_role(CephGatewayRole, replace(cluster, topology=topology))


async def test_made_once(cluster: Cluster) -> None:
    (problem,) = await CephGatewayRole(mesh()).verify(cluster)
    assert (problem.what, problem.seen) == (
        "the object storage cannot be tested",
        "could not fetch user info: no such user",
    )
    role = await bootstrap(cluster, mesh())
    assert await role.verify(cluster) == []
    for host in cluster.hosts.values():
        assert isinstance(host, CephHost)
        assert unit(host.name) in host.active & host.enabled
    assert await changes_of_next_run(CephGatewayRole, cluster) == []


@pytest.mark.parametrize(("existing", "option"), [(False, "beast ssl_port=7480"), (True, "beast port=7480")])
async def test_only_new_gateways_default_to_tls(cluster: Cluster, existing, option) -> None:
    """The user `meshctl` shows that a release without a record of the scheme has run gateways."""
    for user_exists in (existing, True):
        for host in cluster.hosts.values() if user_exists else ():
            host.on("rados * stat meshctl")
        await bootstrap(cluster, mesh())
        for node in cluster.topology.nodes:
            assert option in cluster.host(node).files[drop_in(node)].content.decode()


async def test_no_scheme_is_guessed_while_ceph_cannot_tell(cluster: Cluster) -> None:
    cluster.leader.on("rados * stat meshctl", status=1, stderr="couldn't connect to cluster: (110) timed out")
    with pytest.raises(CommandError):
        await bootstrap(cluster, mesh())
    assert changes(cluster.hosts.values()) == []


async def test_without_a_gateway_nothing_is_asked(cluster: Cluster) -> None:
    role = await bootstrap(cluster, golden.topology("triangle"))
    assert await role.verify(cluster) == []
    assert [host.queried for host in cluster.hosts.values()] == [[], [], []]


async def test_no_pool_is_made_by_a_look(cluster: Cluster) -> None:
    """Which `radosgw-admin` does where it finds none."""
    host = cluster.leader
    assert isinstance(host, CephHost)
    del host.world.pools[".rgw.root"]
    (problem,) = await CephGatewayRole(mesh()).verify(cluster)
    assert problem.what == "there is no object storage"
    await bootstrap(cluster, mesh())
    await imported(EXISTING, cluster, TRIANGLE)
    assert not any(line.startswith(("radosgw-admin", "python3")) for line in host.queried)


async def test_an_interrupted_removal_is_continued(cluster: Cluster) -> None:
    """What says that there is a gateway goes last."""
    await bootstrap(cluster, mesh())
    node, host = cluster.topology.nodes[0], cluster.leader
    folder = f"/var/lib/ceph/radosgw/ceph-rgw.{node.name}"
    host.on("sh -c *", folder).on("sh -s *", f"gone {drop_in(node)}\n").on("systemctl *").on("rm *")
    host.forget()
    await remove(node, host, cluster)
    assert host.ran[-1] == f"rm -rf --one-file-system -- {folder}"
    assert drop_in(node) in host.ran[-2]


async def test_another_port_restarts_it(cluster: Cluster) -> None:
    await bootstrap(cluster, mesh())
    host = cluster.leader
    host.on(f"sh -c * sh {unit('node1')} *", status=1).on(f"systemctl restart {unit('node1')}")
    host.forget()
    await bootstrap(cluster, mesh("{users: [backup], port: 8080}"))
    assert f"systemctl restart {unit('node1')}" in host.ran


def test_it_is_started_with_a_copy_of_the_certificate() -> None:
    topology = mesh("{tls: true, nodes: [node1]}")
    (file,) = CephGatewayRole(topology).render(topology.nodes[0]).values()
    before, _, start = file.content.decode().splitlines()[2:5]
    read = "cat /etc/ssl/meshctl/cert.pem /etc/ssl/meshctl/key.pem >/run/meshctl-gateway.pem"
    assert before == f"ExecStartPre=/bin/sh -c 'umask 077; {read}'"
    assert start.endswith('"--rgw-frontends=beast ssl_port=7480 ssl_certificate=/run/meshctl-gateway.pem"')
    assert CephGatewayRole(topology).render(topology.nodes[1]) == {}


async def test_what_a_gateway_says_is_told(cluster: Cluster) -> None:
    await bootstrap(cluster, mesh())
    said = {"faults": {"node1": "", "node2": "HTTP 503: SlowDown", "node3": ""}, "users": ["meshctl"]}
    cluster.leader.on("python3 - *", json.dumps(said))
    (problem,) = await CephGatewayRole(mesh()).verify(cluster)
    assert (problem.host, problem.seen) == ("node2", "HTTP 503: SlowDown")
    said["faults"]["node2"] = ""
    cluster.leader.on("python3 - *", json.dumps(said))
    (problem,) = await CephGatewayRole(mesh()).verify(cluster)
    assert problem.what == "the object storage has no user 'backup'"


async def test_a_host_that_is_no_longer_named_keeps_its_gateway(cluster: Cluster) -> None:
    await bootstrap(cluster, mesh())
    notes: list[str] = []
    await bootstrap(replace(cluster, note=notes.append), mesh("{nodes: [node1, node2]}"))
    assert [note.partition(";")[0] for note in notes] == [
        "node3 is no longer in ceph.gateway.nodes, but its gateway is still running"
    ]


async def test_it_is_stopped_in_maintenance(cluster: Cluster) -> None:
    await bootstrap(cluster, mesh())
    node, host = cluster.topology.nodes[0], cluster.leader
    host.forget()
    await drain(node, host, cluster)
    assert host.ran == [f"systemctl stop {unit('node1')}"]
    host.active.discard(unit("node1"))
    await restore(node, host, cluster)
    assert unit("node1") in host.active


async def test_what_was_made_is_written_by_import(cluster: Cluster) -> None:
    topology = mesh("{users: [backup], port: 8080, tls: true, nodes: [node1, node3]}")
    await bootstrap(cluster, topology)
    found = await imported(EXISTING, cluster, TRIANGLE)
    assert (
        found.text.removeprefix(TRIANGLE)
        == """
ceph:
  gateway: {port: 8080, tls: true, nodes: [node1, node3], users: [backup]}
"""
    )
    assert found.topology.ceph == topology.ceph
    assert (await imported(EXISTING, cluster, found.text)).added == ()
