"""The ceph_pool role: its parser on captured output, apply and verify against a fake cluster."""

from dataclasses import replace
from pathlib import Path

import pytest

from meshctl.contract.cluster import Cluster
from meshctl.roles.ceph_pool import parse
from meshctl.roles.ceph_pool.role import CephPoolRole
from meshctl.topology import Topology
from tests.clusters import cluster_of
from tests.fakes.ceph import CephHost
from tests.roles.ceph_pool.classed_pools import bootstrap

DATA = Path(__file__).parent / "data"


def test_pools_of_a_real_cluster() -> None:
    pools = parse.pools((DATA / "osd_dump.json").read_text())
    assert pools == {
        ".mgr": parse.Pool(3, 2, frozenset({"mgr"})),
        "incus": parse.Pool(3, 2, frozenset({"rbd"})),
    }


@pytest.fixture
def host() -> CephHost:
    return CephHost(name="node1")


@pytest.fixture
def cluster(mesh: Topology, host: CephHost) -> Cluster:
    return cluster_of(mesh, [host])


async def test_both_pools_are_made_in_two_rounds(cluster: Cluster, host: CephHost) -> None:
    assert [p.what for p in await CephPoolRole(cluster.topology).verify(cluster)] == ["there is no pool 'incus'"]
    await bootstrap(cluster.topology, host)
    assert [command["prefix"] for command in host.world.told] == [
        *["osd pool create"] * 2,
        *["osd pool application enable"] * 2,
    ]
    assert host.world.pools["incus"] == {"size": 3, "min_size": 2, "application_metadata": {"rbd": {}}}
    assert len(host.ran) == 1
    await bootstrap(cluster.topology, host)
    assert len(host.ran) == 1, "a second run changes nothing"


async def test_killed_before_the_applications_were_enabled(cluster: Cluster, host: CephHost) -> None:
    host.world.pools["incus"] = {"size": 3, "min_size": 2, "application_metadata": {}}
    role = CephPoolRole(cluster.topology)
    assert [p.what for p in await role.verify(cluster)] == ["pool 'incus' differs from the topology"]
    await bootstrap(cluster.topology, host)


async def test_other_sizes_are_mended_and_other_applications_stay(cluster: Cluster, host: CephHost) -> None:
    host.world.pools["incus"] = {"size": 2, "min_size": 1, "application_metadata": {"rbd": {}, "mine": {}}}
    (problem,) = await CephPoolRole(cluster.topology).verify(cluster)
    assert (problem.expected, problem.seen) == (
        "3 copies, min_size 2, for rbd",
        "2 copies, min_size 1, for mine, rbd",
    )
    await bootstrap(cluster.topology, host)
    assert host.world.pools["incus"] == {"size": 3, "min_size": 2, "application_metadata": {"rbd": {}, "mine": {}}}


@pytest.mark.parametrize(("replicas", "min_size"), [(1, 1), (2, 1), (3, 2), (5, 3)])
async def test_minimal_sizes_are_cephs_own(mesh: Topology, host: CephHost, replicas: int, min_size: int) -> None:
    other = replace(mesh, ceph=mesh.ceph.model_copy(update={"replicas": replicas, "pool": "vms"}))
    await bootstrap(other, host)
    assert (host.world.pools["vms"]["size"], host.world.pools["vms"]["min_size"]) == (replicas, min_size)
