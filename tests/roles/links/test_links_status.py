"""Cables that carry nothing, or only small packets, or only one way."""

from dataclasses import replace

import pytest

from meshctl.contract.condition import Part, State
from meshctl.roles.links.status import HostStatus, derive_condition
from tests.roles.links.link_states import MESH, NOTHING, SMALL, looks

OFF = Part(State.BROKEN, "host unreachable")


@pytest.mark.parametrize(
    ("said", "state", "detail", "dead"),
    [
        (looks(), State.HEALTHY, "3 of 3 cables carry their MTU", set()),
        (looks(cable0=SMALL), State.DEGRADED, "2 of 3 cables carry their MTU; MTU too small: ", set()),
        (looks(cable0_node1=NOTHING), State.DEGRADED, "2 of 3 cables carry their MTU; MTU too small: ", set()),
        (looks(cable0=NOTHING), State.DEGRADED, "2 of 3 cables carry their MTU; dead: ", {0}),
        (looks(cable0=NOTHING, cable1=NOTHING), State.BROKEN, "1 of 3 cables carry their MTU; dead: ", {0, 1}),
    ],
)
def test_cables(said: dict[str, HostStatus], state: State, detail: str, dead: set[int]) -> None:
    found = derive_condition(MESH, said, {}, {})
    assert (found.state, found.dead_cables) == (state, frozenset(dead))
    assert found.detail.startswith(detail)
    assert bool(found.problems) is (state is not State.HEALTHY)


def test_a_pulled_cable_is_one_problem():
    said = looks(cable0=NOTHING)
    for end in (MESH.cables[0].a, MESH.cables[0].b):
        said[end.node].links[end.nic] = replace(said[end.node].links[end.nic], carrier=False)
    (problem,) = derive_condition(MESH, said, {}, {}).problems
    assert problem.what == "no carrier on node1:eth1 <-> node2:eth2"
    assert [alert.name for alert in problem.alerts] == ["cable-down"]
    assert "switched on" not in problem.advice


def test_a_host_that_is_off_breaks_nothing() -> None:
    found = derive_condition(MESH, looks("node1", "node2", cable1=NOTHING, cable2=NOTHING), {"node3": OFF}, {})
    assert (found.state, found.dead_cables) == (State.DEGRADED, frozenset({1, 2}))


def test_a_change_that_waits_for_its_confirmation() -> None:
    said = looks()
    said["node2"] = HostStatus(said["node2"].links, said["node2"].answers, unconfirmed=True)
    (finding,) = derive_condition(MESH, said, {}, {}).findings
    assert (finding.issue, finding.host, finding.leftover) == ("unconfirmed-network-change", "node2", True)


def test_a_lost_ping_on_a_cable_that_loses_packets_is_not_taken_for_its_mtu():
    said = looks(cable0=SMALL)
    said["node2"] = replace(said["node2"], lost={0: 10})
    found = derive_condition(MESH, said, {}, {})
    assert found.detail == "2 of 3 cables carry their MTU; losing packets: node1:eth1 <-> node2:eth2"
    assert [one.seen for one in found.problems] == ["10 % packet loss"]


def test_hosts_on_a_switch_have_connections() -> None:
    switched = replace(MESH, cables=tuple(replace(cable, shared=True) for cable in MESH.cables))
    assert derive_condition(switched, looks(), {}, {}).detail == "3 of 3 connections carry their MTU"
