"""All monitors have the same timers, whichever way `timeouts.slow` and `ceph.fast_failover` are edited."""

from dataclasses import replace

import pytest

from meshctl.roles.ceph_mon import timers
from meshctl.roles.ceph_mon.settings import permanent_changes
from tests.clusters import cluster_of
from tests.fakes.ceph import World, changes
from tests.roles import golden
from tests.roles.ceph_mon.monitor_hosts import MonHost, bootstrap

MESH = golden.topology("triangle")
STOCK = replace(MESH, ceph=MESH.ceph.model_copy(update={"fast_failover": False}))


@pytest.fixture
def hosts():
    world = World()
    return [MonHost(name=node.name, world=world) for node in MESH.nodes]


async def converge(topology, hosts):
    """Return the lease of each monitor after a bootstrap, and check that a second one changes nothing."""
    cluster = cluster_of(topology, hosts)
    await bootstrap(cluster)
    for host in hosts:
        host.forget()
    await bootstrap(cluster)
    assert changes(hosts) == []
    return [one["mon_lease"] for one in (await timers.read_all(cluster)).values()]


async def test_the_database_alone_changes_the_timers_of_normal_hosts(hosts):
    assert await converge(MESH, hosts) == [3, 3, 3]
    assert await converge(STOCK, hosts) == [5, 5, 5]
    assert not any(host.overrides for host in hosts)


async def test_running_monitors_follow_an_edit_of_slow(hosts):
    await converge(MESH, hosts)
    assert await converge(golden.slowed("triangle", 3), hosts) == [15, 15, 15]
    assert await converge(MESH, hosts) == [3, 3, 3]


async def test_a_difference_is_reported_and_repaired(hosts):
    await converge(MESH, hosts)
    hosts[1].overrides["mon_lease"] = "5"
    (problem,) = timers.problems(MESH, await timers.read_all(cluster_of(MESH, hosts)))
    assert (problem.host, problem.seen) == ("node2", "3 s on node1, 5 s on node2, 3 s on node3")
    assert await converge(MESH, hosts) == [3, 3, 3]


@pytest.mark.parametrize("topology", [MESH, STOCK])
def test_the_owner_s_values_are_left_alone(topology):
    present = {("global", "mon_lease"): "4.000000", ("mon", "mon_election_timeout"): "7.000000"}
    assert not {one["name"] for one in permanent_changes(topology, present)} & set(timers.NAMES)


async def test_the_short_election_timeout_of_an_earlier_release_ends_on_all_monitors(hosts):
    await converge(MESH, hosts)
    hosts[0].world.config["mon", "mon_election_timeout"] = "2.000000"
    hosts[1].overrides["mon_election_timeout"] = "2"
    await converge(MESH, hosts)
    assert [one["mon_election_timeout"] for one in (await timers.read_all(cluster_of(MESH, hosts))).values()] == [5] * 3


@pytest.mark.parametrize(("slow", "present"), [(3, {}), (1, {("global", "mon_lease"): "9.000000"})])
def test_a_long_lease_keeps_the_stock_factors(slow, present):
    assert not [one for one in permanent_changes(golden.slowed("triangle", slow), present) if "factor" in one["name"]]
