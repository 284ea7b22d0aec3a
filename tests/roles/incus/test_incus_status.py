"""Who is a member by whose account, and who votes."""

from dataclasses import replace

import pytest

from meshctl.contract.condition import Part, State
from meshctl.roles.incus.parse import Server
from meshctl.roles.incus.status import Daemon, Shared, assess_condition
from meshctl.services.incus import Member, Resource
from tests.roles import golden
from tests.roles.incus.member_daemons import DAEMONS, NAMES, RAFT

MESH = golden.topology("triangle")
MEMBERS = {
    name: Member(
        name,
        "Online",
        frozenset({"database", "database-leader"} if name == "node2" else {"database"}),
        f"https://10.50.1.{name[-1]}:8443",
    )
    for name in NAMES
}
SHARED = Shared(dict.fromkeys(NAMES, MEMBERS), {"node1": 2, "node2": 1})
OFF = Part(State.BROKEN, "host unreachable")
STUCK = Part(State.UNKNOWN, "no answer in time")


def known_issues(daemons: dict[str, Daemon], silent: dict[str, Part], shared: Shared) -> list[tuple[str, str]]:
    return [(one.issue, one.host) for one in assess_condition(MESH, daemons, silent, shared).findings]


def without(*names: str) -> dict[str, Daemon]:
    return {name: daemon for name, daemon in DAEMONS.items() if name not in names}


def test_a_healthy_cluster() -> None:
    found = assess_condition(MESH, DAEMONS, {}, SHARED)
    assert (found.state, found.detail, found.findings) == (State.HEALTHY, "3 of 3 members online, 3 instances", ())
    assert found.nodes["node2"].detail == "1 instance, Incus leader"
    assert found.carries == {"node1": ("2 instances",), "node2": ("1 instance", "the leader of Incus' database")}
    (quorum,) = found.quorums
    assert quorum.alive == set(NAMES)
    assert quorum.leader == "node2"


def test_an_untested_version_is_reported() -> None:
    newer = replace(DAEMONS["node2"], server=replace(DAEMONS["node2"].server, version="8.0.0"))
    assert known_issues({**DAEMONS, "node2": newer}, {}, SHARED) == [("untested-incus", "node2")]


def test_a_host_that_is_off_is_no_half_member() -> None:
    offline = {**MEMBERS, "node3": replace(MEMBERS["node3"], status="Offline")}
    shared = Shared({"node1": offline, "node2": offline})
    assert known_issues(without("node3"), {"node3": OFF}, shared) == []
    assert assess_condition(MESH, without("node3"), {"node3": OFF}, shared).quorums[0].alive == {"node1", "node2"}


def test_a_voter_that_was_late_with_heartbeats_is_alive() -> None:
    late = {**MEMBERS, "node3": replace(MEMBERS["node3"], status="Offline")}
    found = assess_condition(MESH, DAEMONS, {}, Shared(dict.fromkeys(NAMES, late)))
    assert found.quorums[0].alive == set(NAMES)
    assert found.nodes["node3"] == Part(State.DEGRADED, "Incus Offline")
    cut_off = assess_condition(MESH, DAEMONS, {}, Shared({"node1": late, "node2": late}))
    assert cut_off.quorums[0].alive == {"node1", "node2"}


@pytest.mark.parametrize(
    ("own", "counted"),
    [(DAEMONS["node3"], False), (DAEMONS["node3"], True), (replace(DAEMONS["node3"], raft={}), True), (None, False)],
)
def test_a_member_by_one_account_only(own: Daemon | None, counted: bool) -> None:  # noqa: FBT001  (a table)
    view = {name: member for name, member in MEMBERS.items() if name != "node3"}
    raft = RAFT if counted else {address: role for address, role in RAFT.items() if address != "10.50.1.3:8443"}
    daemons = {name: replace(daemon, raft=raft) for name, daemon in without("node3").items()}
    shared = Shared({"node1": view, "node2": view})
    silent = {} if own else {"node3": STUCK}
    assert known_issues(daemons | ({"node3": own} if own else {}), silent, shared) == [
        ("half-joined-incus-member", "node3")
    ]


REFUSED = Part(State.BROKEN, "The incus daemon doesn't appear to be started")


@pytest.mark.parametrize(
    ("fingerprint", "purged", "commands"),
    [(None, {"node3"}, ["replace"]), (None, set(), []), ("new", set(), ["replace"]), ("f", set(), ["bootstrap"])],
)
def test_a_member_without_its_database_is_to_be_replaced(fingerprint, purged, commands) -> None:
    """A standalone daemon with the cluster's certificate has only failed to finish its join."""
    standalone = {"node3": Daemon(Server("node3", False, fingerprint, {}), {})} if fingerprint else {}
    shared = Shared({"node1": MEMBERS, "node2": MEMBERS}, purged=purged)
    found = assess_condition(MESH, without("node3") | standalone, {} if standalone else {"node3": REFUSED}, shared)
    assert [finding.fix.split()[2] for finding in found.findings] == commands


def test_a_host_that_never_joined_is_no_half_member() -> None:
    view = {name: member for name, member in MEMBERS.items() if name != "node3"}
    raft = {address: role for address, role in RAFT.items() if address != "10.50.1.3:8443"}
    daemons = {name: replace(daemon, raft=raft) for name, daemon in without("node3").items()}
    fresh = Daemon(Server("node3", False, "", {}), {})
    assert known_issues({**daemons, "node3": fresh}, {}, Shared({"node1": view, "node2": view})) == []


def test_an_address_that_nobody_knows() -> None:
    daemons = {name: replace(daemon, raft={**RAFT, "10.50.1.9:8443": "0"}) for name, daemon in DAEMONS.items()}
    assert known_issues(daemons, {}, SHARED) == [("half-joined-incus-member", "node1")]


def test_a_network_that_is_not_on_every_member() -> None:
    uplink = Resource(MESH.incus.uplink, "physical", "Created", frozenset({"node1", "node2"}), {})
    found = assess_condition(MESH, DAEMONS, {}, replace(SHARED, resources=(uplink,)))
    assert [(one.what, one.seen) for one in found.problems] == [
        (f"the network or pool {uplink.name!r} is not ready on every member", "Created on node1, node2")
    ]
    assert found.state is State.DEGRADED
    everywhere = replace(uplink, locations=frozenset(NAMES))
    assert assess_condition(MESH, DAEMONS, {}, replace(SHARED, resources=(everywhere,))).state is State.HEALTHY


@pytest.mark.parametrize("status", ["Evacuated", "Evacuating", "Restoring"])
def test_evacuated(status: str) -> None:
    view = {**MEMBERS, "node2": replace(MEMBERS["node2"], status=status)}
    shared = Shared(dict.fromkeys(NAMES, view))
    assert known_issues(DAEMONS, {}, shared) == [("evacuated-member", "node2")]
    found = assess_condition(MESH, DAEMONS, {}, shared)
    assert found.state is State.DEGRADED
    assert found.quorums[0].alive == set(NAMES)


def test_instances_that_nobody_can_count_are_not_none() -> None:
    found = assess_condition(MESH, DAEMONS, {}, replace(SHARED, instances={}, uncounted="unknown output"))
    assert (found.state, found.detail) == (
        State.DEGRADED,
        "3 of 3 members online, instances unknown: unknown output",
    )


def test_without_a_leader_it_is_broken() -> None:
    found = assess_condition(MESH, without("node2", "node3"), {"node2": OFF, "node3": OFF}, Shared({}))
    assert (found.state, found.findings) == (State.BROKEN, ())
    assert found.detail == "1 of 3 daemons answer, the database has no leader"
    assert not found.quorums[0].holds
