"""Who votes, who leads, and who is registered as what."""

from dataclasses import replace

from meshctl.contract.condition import LATE, State
from meshctl.roles.ovn.status import Chassis, chassis, derive_condition, diagnose
from tests.roles.ovn.healthy_databases import MESH
from tests.roles.ovn.healthy_hosts import NAMES, ROWS, healthy


def test_a_healthy_cluster() -> None:
    found = derive_condition(MESH, healthy(), {})
    assert (found.state, found.findings, found.problems) == (State.HEALTHY, (), ())
    assert (
        found.detail
        == "3 of 3 northbound servers, led by node1; 3 of 3 southbound servers, led by node1; 3 hosts registered"
    )
    assert found.nodes["node1"].detail == "northbound leader, southbound leader, active northd, gateway"
    assert [(one.alive, one.voters, one.leader) for one in found.quorums] == [
        (frozenset(NAMES), frozenset(NAMES), "node1")
    ] * 2


def test_a_voter_that_is_no_host() -> None:
    looks = healthy()
    for name, look in looks.items():
        status = look.daemons.servers["sb"]
        assert status
        more = replace(status, servers=status.servers | {"ssl:10.50.1.3:7644"})
        looks[name] = replace(look, daemons=replace(look.daemons, servers={**look.daemons.servers, "sb": more}))
    found = derive_condition(MESH, looks, {})
    (finding,) = found.findings
    assert (finding.issue, finding.host) == ("stale-raft-member", "node1")
    assert "cluster/kick OVN_Southbound ssl:10.50.1.3:7644" in finding.fix
    assert found.quorums[1].voters == {*NAMES, "10.50.1.3:7644"}
    assert found.quorums[1].alive == set(NAMES)


def test_the_old_id_of_a_server_that_lost_its_database_counts_against_the_quorum():
    look = (looks := healthy())["node2"]
    servers = {**look.daemons.servers, "nb": replace(look.daemons.servers["nb"], former=frozenset({"2d29"}))}
    found = derive_condition(MESH, looks | {"node2": replace(look, daemons=replace(look.daemons, servers=servers))}, {})
    assert [(one.issue, one.host) for one in found.findings] == [("stale-raft-member", "node2")]
    assert [one.needed for one in found.quorums] == [3, 2]


def test_a_host_under_another_name_or_end() -> None:
    old = Chassis("old-node3", "node3", frozenset({"10.50.1.3"}), gateway=False)
    looks = {name: replace(look, chassis=(*ROWS, old)) for name, look in healthy().items()}
    looks["node2"] = replace(looks["node2"], external_ids={"ovn-encap-ip": "192.168.11.5"})
    assert [(one.issue, one.host) for one in diagnose(MESH, looks)] == [
        ("wrong-encapsulation-address", "node2"),
        ("chassis-twice", "node1"),
    ]


def test_without_a_majority_it_is_broken() -> None:
    alone = healthy()["node2"]
    cut = {letter: replace(status, leader="unknown") for letter, status in alone.daemons.servers.items() if status}
    found = derive_condition(MESH, {"node2": replace(alone, daemons=replace(alone.daemons, servers=cut))}, {})
    assert found.state is State.BROKEN
    assert found.detail.startswith("0 of 3 northbound servers, no leader; 0 of 3 southbound servers, no leader")


def test_rows_of_the_database() -> None:
    text = """[{"rows": [{"_uuid": ["uuid", "a"], "name": "node1", "hostname": "node1"}]},
        {"rows": [{"type": "geneve", "ip": "10.50.1.1", "chassis_name": "node1"}]},
        {"rows": [{"chassis": ["uuid", "a"]}, {"chassis": ["set", []]}]}]"""
    assert chassis(text) == (Chassis("node1", "node1", frozenset({"10.50.1.1"}), gateway=True),)


def test_the_leader_and_the_active_northd_may_be_on_a_late_host():
    looks = healthy()
    followers = {"node1": looks["node2"], "node2": looks["node2"]}
    late, down = (derive_condition(MESH, followers, silent).problems for silent in ({"node3": LATE}, {}))
    duties = {"ovn-northd", "OVN_Northbound cluster", "OVN_Southbound cluster"}
    assert duties <= {problem.what for problem in down}
    assert duties.isdisjoint(problem.what for problem in late)
