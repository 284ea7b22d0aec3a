"""A late reply makes a layer unknown, and a real loss makes it broken."""

import errno
import json
from dataclasses import replace

import pytest

from meshctl.condition.gather import Examination
from meshctl.condition.hosts import AbsentHost
from meshctl.contract.condition import ELECTION, TOO_SLOW, UNREACHABLE, Condition, Part, State, why
from meshctl.errors import CommandError, CommandTimeout, ConnectError
from meshctl.host.fake import FakeHost
from meshctl.roles.ceph_health import status as ceph_health
from meshctl.roles.ceph_mon import status as ceph_mon
from meshctl.roles.floating import status as floating
from meshctl.roles.gateway_watch import status as gateway_watch
from meshctl.roles.incus import status as incus
from meshctl.roles.ovn import status as ovn
from meshctl.roles.uplink import status as uplink
from meshctl.roles.uplink.checks import UplinkState
from tests.clusters import cluster_of
from tests.roles import golden
from tests.roles.floating.floating_clusters import cluster_with
from tests.roles.incus.member_daemons import DAEMONS
from tests.roles.ovn.healthy_hosts import healthy
from tests.unit.cli.conditions import report

MESH = golden.topology("triangle")
LATE, OFF = Part(State.UNKNOWN, TOO_SLOW), Part(State.BROKEN, UNREACHABLE)
MAJORITIES = pytest.mark.parametrize(("third", "expected"), [(LATE, "unknown"), (OFF, "broken")])


def verdict(condition):
    return Examination(MESH, {"layer": condition}).state


def absent(name, part):
    return AbsentHost(name, CommandTimeout(name, ["true"], 5) if part == LATE else ConnectError(name, "off"))


def failing_monitor(name, error):
    return (
        FakeHost(name).on("*", status=1).on("*mon_status*", json.dumps([{"status": -5, "output": "", "error": error}]))
    )


@MAJORITIES
@pytest.mark.parametrize("layer", [ceph_mon, ceph_health])
async def test_ceph_may_have_a_quorum_among_the_late_monitors(layer, third, expected):
    hosts = [failing_monitor("node1", "FileNotFoundError"), failing_monitor("node2", "TimeoutError: timed out")]
    assert verdict(await layer.condition(cluster_of(MESH, [*hosts, absent("node3", third)]))) == expected


@pytest.mark.parametrize(("state", "expected"), [("electing", "unknown"), ("probing", "broken")])
@pytest.mark.parametrize("layer", [ceph_mon, ceph_health])
async def test_an_election_of_the_monitors_is_no_outage(layer, state, expected):
    monitors = [{"name": f"node{rank + 1}", "rank": rank, "public_addrs": {"addrvec": []}} for rank in range(3)]
    seen = json.dumps({"state": state, "quorum": [], "monmap": {"mons": monitors}})
    answer = json.dumps([{"status": 0, "output": seen, "error": ""}])
    hosts = [FakeHost(node.name).on("*", status=1).on("*mon_status*", answer) for node in MESH.nodes]
    assert verdict(await layer.condition(cluster_of(MESH, hosts))) == expected


def test_doctor_names_an_election_once_as_the_reason_for_an_unknown_state():
    electing = Condition(State.UNKNOWN, ELECTION, unknown=ELECTION)
    found = Examination(MESH, {"ceph_mon": electing, "ceph_health": electing})
    lines = report(found)
    assert lines[0] == "the state of triangle is unknown"
    assert [line.partition(",")[0] for line in lines if "election" in line] == [f"  Ceph: {ELECTION}"]


def test_a_timeout_that_ceph_reports_is_a_late_reply():
    assert why(CommandError("node1", ["ceph", "status"], errno.ETIMEDOUT, "timed out")) == TOO_SLOW


@MAJORITIES
def test_incus_may_have_a_leader_among_the_late_members(third, expected):
    shared = incus.Shared({}, silent={"node1": LATE})
    found = incus.assess_condition(MESH, {"node1": DAEMONS["node1"]}, {"node2": OFF, "node3": third}, shared)
    assert (verdict(found), "no leader" in found.detail) == (expected, expected == "broken")


def without_servers(name, *late):
    look = healthy()[name]
    return replace(look, daemons=replace(look.daemons, servers={"nb": None, "sb": None}), late=frozenset(late))


@MAJORITIES
def test_ovn_may_have_a_leader_among_the_late_servers(third, expected):
    looks = {"node1": without_servers("node1", "nb", "sb"), "node2": without_servers("node2")}
    assert verdict(ovn.derive_condition(MESH, looks, {"node3": third})) == expected


@MAJORITIES
@pytest.mark.parametrize("layer", [ceph_mon, ceph_health, incus, ovn])
async def test_the_late_survivor_of_a_recovery_may_be_the_whole_quorum(layer, third, expected):
    hosts = [absent("node1", OFF), absent("node2", OFF), absent("node3", third)]
    assert verdict(await layer.condition(cluster_of(MESH, hosts))) == expected


def test_the_late_ovn_servers_of_a_survivor_may_be_the_whole_quorum():
    looks = {"node3": without_servers("node3", "nb", "sb")}
    assert verdict(ovn.derive_condition(MESH, looks, {"node1": OFF, "node2": OFF})) == "unknown"


def test_followers_prove_that_a_late_ovn_leader_exists():
    looks = {name: look for name, look in healthy().items() if name != "node1"}
    assert ovn.derive_condition(MESH, looks, {"node1": LATE}).detail.startswith(
        "2 of 3 northbound servers, the leader does not"
    )


@MAJORITIES
async def test_a_late_host_may_have_the_only_uplink(third, expected):
    topology = golden.topology("uplink")
    host = FakeHost("node1").on("*").on("cat -- /sys/class/net/*/operstate", "down\n")
    hosts = [host, absent("node2", OFF), absent("node3", third)]
    assert verdict(await gateway_watch.condition(cluster_of(topology, hosts))) == expected


def test_a_late_host_does_not_hide_a_fault_that_another_host_proves():
    assert verdict(Condition(State.BROKEN, "a certificate has expired", {"node3": LATE})) == "broken"


@MAJORITIES
def test_a_late_host_may_have_the_only_default_route(third, expected):
    topology, look = golden.topology("uplink"), UplinkState({}, frozenset(), "", frozenset(), ())
    found = uplink.derive_condition(topology, topology.uplink.bgp, {"node1": look}, {"node2": OFF, "node3": third})
    assert verdict(found) == expected


@MAJORITIES
async def test_a_late_host_may_hold_the_floating_address(third, expected):
    cluster = cluster_with()
    for host in cluster.hosts.values():
        host.on(f"{floating.health.files.CHECK} *", status=1)
    cluster = replace(cluster, hosts={**cluster.hosts, "node3": absent("node3", third)})
    assert verdict(await floating.condition(cluster)) == expected
