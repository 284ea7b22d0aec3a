"""The ceph_health role: parsers on captured output, apply and verify against a fake cluster."""

import json
from dataclasses import replace
from typing import Any

import pytest

from meshctl.contract.cluster import Cluster
from meshctl.errors import ParseError, WaitError
from meshctl.roles.ceph_health import parse
from meshctl.roles.ceph_health.role import CephHealthRole
from meshctl.roles.ceph_mon.settings import FOUNDING
from meshctl.services.ceph import FOUNDING_KEY
from meshctl.services.ceph.read_lease import FALLBACK, SHORT
from meshctl.topology import Topology
from tests.clusters import cluster_of
from tests.fakes.ceph import CephHost, World
from tests.roles.ceph_health.healthy_ceph import data

HEALTHY: dict[str, Any] = json.loads(data("status"))
DEGRADED: dict[str, Any] = json.loads(data("status_degraded"))
LONG_LEASE = {(FALLBACK.who, FALLBACK.name): FALLBACK.value}
SHORT_LEASE = {(SHORT.who, SHORT.name): SHORT.value}


def test_a_healthy_cluster() -> None:
    status = parse.status(json.dumps(HEALTHY))
    assert (status.health, status.checks, status.unclean, status.pg_count) == ("HEALTH_OK", {}, "", 33)


@pytest.mark.parametrize(
    ("pgs", "count", "unclean"),
    [
        ({"active+clean": 33}, 33, ""),
        ({"active+clean": 32, "peering": 1}, 33, "1 peering"),
        ({"active+clean": 1}, 33, "32 not reported"),
        ({}, 33, "33 not reported"),
        ({"active+clean+scrubbing": 1, "active+clean": 32}, 33, ""),
        ({"active+clean+scrubbing+deep": 33}, 33, ""),
        ({}, 0, "there are no placement groups"),
    ],
)
def test_what_is_not_clean(pgs: dict[str, int], count: int, unclean: str) -> None:
    assert parse.Status("HEALTH_OK", {}, pgs, count).unclean == unclean


def test_settings_for_whole_kinds_of_daemons() -> None:
    present = parse.present(data("config_dump_founding"))
    assert ("global", "mgr_stats_period") in present
    assert ("osd", "osd_memory_target") not in present


def test_an_osd_that_was_announced_and_never_made() -> None:
    assert parse.ghosts(data("osd_dump_ghost")) == [0]


@pytest.fixture
def host() -> CephHost:
    config = {(s.who, s.name): s.value for s in FOUNDING} | {("osd", "mine"): "1", **SHORT_LEASE}
    names = json.dumps([[s.who, s.name] for s in FOUNDING])
    return CephHost(name="node1", world=World(config=config, keys={FOUNDING_KEY: names}, status=HEALTHY))


@pytest.fixture
def cluster(mesh: Topology, host: CephHost) -> Cluster:
    return cluster_of(mesh, [host])


async def test_the_founding_ends_and_only_what_belongs_to_it(cluster: Cluster, host: CephHost) -> None:
    host.world.add_osd(0)
    host.world.add_osd(7, up=False, new=True)
    host.on("sh -c for folder; do [[]*/ceph-7", "/var/lib/ceph/osd/ceph-7\n").on("sh -c *umount*rmdir*")
    role = CephHealthRole(cluster.topology)
    await role.apply(cluster.topology.nodes[0], host, cluster)
    assert host.ran[0].endswith(" sh /var/lib/ceph/osd/ceph-7"), "its folder first"
    assert host.world.config == {("osd", "mine"): "1", **SHORT_LEASE}
    assert [osd["osd"] for osd in host.world.osds.values()] == [0]
    assert host.world.told[-1]["prefix"] == "config-key rm", "the mark goes last"
    assert await role.verify(cluster) == []
    host.forget()
    await role.apply(cluster.topology.nodes[0], host, cluster)
    assert host.ran == []


async def test_killed_in_the_middle_of_the_end(cluster: Cluster, host: CephHost) -> None:
    del host.world.config["global", "mgr_stats_period"]
    await CephHealthRole(cluster.topology).apply(cluster.topology.nodes[0], host, cluster)
    assert host.world.config == {("osd", "mine"): "1", **SHORT_LEASE}
    assert host.world.keys == {}


async def test_after_the_founding_an_operators_settings_and_osds_stay(cluster: Cluster, host: CephHost) -> None:
    host.world.keys.clear()
    host.world.add_osd(7, up=False, new=True)
    await CephHealthRole(cluster.topology).apply(cluster.topology.nodes[0], host, cluster)
    assert host.ran == []


@pytest.mark.parametrize(
    ("fast", "min_size", "before", "after"),
    [
        (True, 2, {}, SHORT_LEASE),
        (True, 1, {}, {}),
        (True, 1, SHORT_LEASE, {}),
        (False, 2, SHORT_LEASE, {}),
        (True, 2, SHORT_LEASE | LONG_LEASE, SHORT_LEASE | LONG_LEASE),
        (True, 2, LONG_LEASE, SHORT_LEASE | LONG_LEASE),
        (False, 2, SHORT_LEASE | LONG_LEASE, {}),
        (True, 2, {("global", SHORT.name): "0.5"}, {("global", SHORT.name): "0.5"}),
        (True, 1, {("osd", SHORT.name): "0.5"}, {("osd", SHORT.name): "0.5"}),
    ],
)
async def test_the_read_lease_is_short_only_while_every_pool_needs_two_copies(mesh, fast, min_size, before, after):
    topology = replace(mesh, ceph=mesh.ceph.model_copy(update={"fast_failover": fast}))
    host = CephHost(name="node1", world=World(config=dict(before), status=HEALTHY))
    host.world.pools = {"incus": {"size": 3, "min_size": 2}, "other": {"size": 2, "min_size": min_size}}
    await CephHealthRole(topology).apply(mesh.nodes[0], host, cluster_of(topology, [host]))
    assert host.world.config == after


async def test_the_founding_does_not_end_before_all_is_clean(mesh: Topology, host: CephHost) -> None:
    host.world.status = DEGRADED
    hurried = replace(mesh, timeouts=mesh.timeouts.model_copy(update={"gate": 0.2}))
    with pytest.raises(WaitError, match="clean placement groups"):
        await CephHealthRole(hurried).apply(mesh.nodes[0], host, cluster_of(hurried, [host]))
    assert host.world.keys
    assert host.ran == []


async def test_a_note_of_the_founding_that_somebody_has_changed(cluster: Cluster, host: CephHost) -> None:
    host.world.keys[FOUNDING_KEY] = "done"
    with pytest.raises(ParseError, match="config-key get meshctl/founding"):
        await CephHealthRole(cluster.topology).apply(cluster.topology.nodes[0], host, cluster)


async def test_verify_tells_every_check(cluster: Cluster, host: CephHost) -> None:
    host.world.status = DEGRADED
    groups, health = await CephHealthRole(cluster.topology).verify(cluster)
    assert groups.what == "placement groups are not active+clean"
    assert "MON_DOWN: 1/3 mons down, quorum node1,node2" in health.seen.split("; ")


async def test_a_cluster_without_osds_has_no_placement_groups(mesh: Topology, host: CephHost) -> None:
    host.world.status = {**HEALTHY, "pgmap": {"pgs_by_state": [], "num_pgs": 0, "num_pools": 0}}
    diskless = replace(mesh, nodes=tuple(replace(node, disks=()) for node in mesh.nodes))
    assert await CephHealthRole(diskless).verify(cluster_of(diskless, [host])) == []
    assert len(await CephHealthRole(mesh).verify(cluster_of(mesh, [host]))) == 1


@pytest.mark.parametrize(("status", "asked"), [(HEALTHY, 1), (DEGRADED, 0)], ids=["new pool", "a host is missing"])
async def test_osds_are_asked_for_their_reports_where_only_these_are_missing(
    cluster: Cluster, host: CephHost, status: dict[str, Any], asked: int
) -> None:
    host.world.add_osd(0)
    host.world.hosts[0] = "node1"
    pgs = {"num_pools": 1, "num_pgs": 32, "pgs_by_state": [{"state_name": "unknown", "count": 32}]}
    host.world.status = {**status, "pgmap": pgs}
    role = CephHealthRole(cluster.topology)
    for _look in range(2):
        assert (await role.verify(cluster))[0].seen == "32 unknown"
    assert sum('"flush_pg_stats", "to": "/run/ceph/ceph-osd.0.asok"' in line for line in host.queried) == asked


async def test_a_pool_that_the_manager_has_yet_to_hear_of_is_not_proved(cluster: Cluster, host: CephHost) -> None:
    host.world.pools = {name: {"size": 3, "min_size": 2} for name in (".mgr", "incus", "new")}
    (problem,) = await CephHealthRole(cluster.topology).verify(cluster)
    assert problem.seen == "the placement groups of a new pool are not reported yet"
