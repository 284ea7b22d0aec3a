from dataclasses import replace

import pytest

from meshctl.roles.ovn.checks import DaemonState, ovn_problems
from meshctl.roles.ovn.parse import Chassis
from meshctl.topology import Topology
from tests.roles import golden
from tests.roles.ovn.healthy_databases import MESH, healthy


def all_chassis(mesh: Topology = MESH) -> tuple[Chassis, ...]:
    return tuple(Chassis(node.name, frozenset({("geneve", str(node.loopback))})) for node in mesh.nodes)


def change(looks: dict[str, DaemonState], node: str, **values: object) -> dict[str, DaemonState]:
    """Change the northbound server as one host sees it."""
    look = looks[node]
    status = look.servers["nb"]
    assert status
    return looks | {node: replace(look, servers={**look.servers, "nb": replace(status, **values)})}  # type: ignore[arg-type]


def seen(looks: dict[str, DaemonState]) -> list[tuple[str, str, str]]:
    return [(p.host, p.what, p.seen) for p in ovn_problems(MESH, looks, all_chassis())]


@pytest.mark.parametrize("name", ["triangle", "five", "ring", "dual", "ipv6-only"])
def test_healthy(name: str) -> None:
    mesh = golden.topology(name)
    assert list(ovn_problems(mesh, healthy(mesh), all_chassis(mesh))) == []


def test_a_host_that_is_back_before_the_others_waits_for_one_of_them() -> None:
    looks = healthy()
    servers = {
        letter: replace(status, leader="unknown", role="candidate")
        for letter, status in looks["node2"].servers.items()
        if status
    }
    alone = {"node2": DaemonState(servers, "standby", "not connected", forwarder=True)}
    problems = list(ovn_problems(MESH, alone, None))
    assert [problem.what for problem in problems] == [
        "OVN_Northbound waits for one more host",
        "OVN_Southbound waits for one more host",
    ]
    assert "one more host out of node1, node3" in problems[0].advice
    hanging = dict.fromkeys(("node1", "node3"), replace(alone["node2"], servers=dict.fromkeys(servers)))
    assert {(one.host, one.seen) for one in ovn_problems(MESH, alone | hanging, None)} == {
        (n, "no answer") for n in hanging
    }


def test_without_a_leader_nobody_speaks_of_two_clusters() -> None:
    looks = healthy()
    for name in looks:
        looks = change(looks, name, role="follower", leader="unknown")
    (problem,) = (one for one in ovn_problems(MESH, looks, all_chassis()) if one.what == "OVN_Northbound cluster")
    assert "elect" in problem.advice


def test_dead_server() -> None:
    looks = healthy()
    look = looks["node2"]
    looks["node2"] = replace(look, servers={**look.servers, "nb": None})
    assert seen(looks) == [("node2", "OVN_Northbound server", "no answer")]


TWO_VOTERS = ["ssl:10.50.1.1:6643", "ssl:10.50.1.2:6643"]
ONE_WITHOUT_TLS = [*TWO_VOTERS, "tcp:10.50.1.3:6643"]


@pytest.mark.parametrize(
    ("host", "status", "reported"),
    [
        ("node3", {"status": "joining cluster", "leader": "unknown"}, "joining cluster, leader unknown"),
        ("node3", {"role": "candidate", "leader": "unknown"}, "cluster member, leader unknown"),
        ("node1", {"servers": frozenset(TWO_VOTERS)}, ", ".join(TWO_VOTERS)),
        ("node1", {"servers": frozenset(ONE_WITHOUT_TLS)}, ", ".join(ONE_WITHOUT_TLS)),
    ],
    ids=["waits to be let in", "has no majority", "lacks a voter", "has a voter without TLS"],
)
def test_a_faulty_server_is_named(host: str, status: dict[str, object], reported: str) -> None:
    assert seen(change(healthy(), host, **status)) == [(host, "OVN_Northbound server", reported)]


def test_a_member_that_lost_its_database_and_joined_again_counts_twice() -> None:
    looks = change(healthy(), "node1", doubled=frozenset({"ssl:10.50.1.3:6643"}))
    assert seen(looks) == [("node1", "OVN_Northbound has stale members", "several at ssl:10.50.1.3:6643")]


def test_two_clusters_and_two_leaders() -> None:
    looks = change(healthy(), "node3", cluster="another", role="leader", leader="self")
    assert seen(looks) == [("node1", "OVN_Northbound cluster", "leaders: node1, node3; clusters: another, cluster-nb")]
    (problem,) = ovn_problems(MESH, looks, all_chassis())
    assert "a separate cluster" in problem.advice


def test_northd() -> None:
    looks = healthy()
    looks["node2"] = replace(looks["node2"], northd="active")
    assert seen(looks) == [("node1", "ovn-northd", "node1, node2")]
    looks["node1"] = replace(looks["node1"], northd="")
    assert seen(looks) == [("node1", "ovn-northd", "no answer")]
    looks["node2"] = replace(looks["node2"], northd="standby")
    assert seen(looks) == [("node1", "ovn-northd", "no answer"), ("node1", "ovn-northd", "none")]


def test_controller() -> None:
    looks = healthy()
    looks["node2"] = replace(looks["node2"], controller="not connected")
    assert seen(looks) == [("node2", "ovn-controller", "not connected")]


@pytest.mark.parametrize(
    ("ends", "found"),
    [
        ([("node1", "10.50.1.1"), ("node3", "10.50.1.3")], ("node2", "not registered")),
        ([("node1", "10.50.1.1"), ("node2", "10.9.9.9"), ("node3", "10.50.1.3")], ("node2", "geneve 10.9.9.9")),
        (
            [("node1", "10.50.1.1"), ("node2", "10.50.1.2"), ("node3", "10.50.1.3"), ("0d62", "10.50.1.3")],
            ("node1", "the additional chassis '0d62'"),
        ),
    ],
)
def test_chassis(ends: list[tuple[str, str]], found: tuple[str, str]) -> None:
    rows = tuple(Chassis(name, frozenset({("geneve", address)})) for name, address in ends)
    assert [(p.host, p.seen) for p in ovn_problems(MESH, healthy(), rows)] == [found]


def with_dead_tunnels(*pairs):
    looks = healthy()
    for near, far in (*pairs, *map(reversed, pairs)):
        looks[near] = replace(looks[near], tunnels={**looks[near].tunnels, str(MESH.node(far).loopback): False})
    return looks


def test_the_host_at_which_all_dead_tunnels_end_is_named():
    (problem,) = ovn_problems(MESH, with_dead_tunnels(("node2", "node1"), ("node2", "node3")), all_chassis())
    assert (problem.host, problem.what) == ("node2", "instances on this host cannot reach those on node1, node3")
    assert problem.blocks_starts


def test_both_ends_of_a_single_dead_tunnel_are_named():
    assert [host for host, _, _ in seen(with_dead_tunnels(("node1", "node3")))] == ["node1", "node3"]


def test_tunnels_to_a_host_that_is_down_are_no_problem_of_the_others():
    looks = with_dead_tunnels(("node3", "node1"), ("node3", "node2"))
    del looks["node3"]
    assert seen(looks) == []
