"""IPv6 beside IPv4: OSPFv3, or OpenFabric for both, over cables without IPv6 addresses of their own."""

from pathlib import Path

import pytest

from meshctl.roles.frr import parse, status
from meshctl.roles.frr.checks import RoutingState, routing_problems
from meshctl.roles.frr.igp import Interface
from meshctl.roles.frr.ospf import Ospf
from meshctl.roles.frr.ospf6 import Ospf6
from meshctl.roles.frr.parse import Adjacency
from meshctl.services.network import vtysh
from meshctl.topology import Topology
from tests.fakes.frr_host import FrrHost, apply
from tests.roles import golden
from tests.roles.frr.routed_topologies import dual, routed_by
from tests.roles.frr.routing_hosts import BFD, OSPF6, Hosts, verify

DATA = Path(__file__).parent / "data"


@pytest.fixture
def mesh() -> Topology:
    return dual("triangle")


def test_a_real_ospf6d() -> None:
    answers = vtysh.answers((DATA / "dual.txt").read_text())
    assert Ospf6().adjacencies(answers) == (
        Adjacency("10.50.1.2", "", "eth1", "Full"),
        Adjacency("10.50.1.3", "", "eth2", "Full"),
    )
    speaker = Ospf6().speaker(answers)
    assert speaker is not None
    assert (speaker.router, speaker.avoided) == ("10.50.1.1", True)
    assert speaker.interfaces["eth1"] == Interface(10, 1500, None, signed=True)


def test_the_answers_of_both_are_told_apart(mesh: Topology) -> None:
    answers = vtysh.answers((DATA / "status-exstart-node1.txt").read_text() + (DATA / "dual.txt").read_text())
    both = [Ospf().adjacencies(answers), Ospf6().adjacencies(answers)]
    assert [adjacency[0].state for adjacency in both if adjacency] == ["ExStart", "Full"]
    found = list(status.diagnose(mesh, {"node1": status.host_status(mesh, answers, ())}))
    assert [(one.issue, one.evidence) for one in found] == [
        ("traffic-kept-away", "traffic is diverted because ospf6d has `stub-router administrative`")
    ]


@pytest.mark.parametrize("text", ["", "ospf6d is not running\n", "[]\n", '{"neighbors": {}}\n'])
def test_an_ospf6d_that_does_not_run(text: str) -> None:
    assert Ospf6().adjacencies(vtysh.answers(text)) is None
    assert Ospf6().speaker(vtysh.answers(text)) is None


async def test_ipv6_is_added_to_a_running_frr_by_a_reload(mesh: Topology) -> None:
    host = FrrHost()
    await apply(golden.topology("triangle"), host)
    host.forget()
    host.stdins.clear()
    await apply(mesh, host)
    assert [line.split()[0] for line in host.ran] == ["sh", "systemctl"]
    assert b"ipv6 protocol ospf6 route-map meshctl-source6\n" in host.stdins[0]
    host.forget()
    await apply(mesh, host)
    assert (host.ran, host.written) == ([], [])


def test_either_session_will_do_for_openfabric(mesh: Topology) -> None:
    fabric = routed_by("openfabric", mesh)
    node = fabric.node("node1")
    for address in ("fe80::2", "192.168.11.2"):
        look = RoutingState({"OpenFabric": ()}, (parse.BfdPeer(address, "eth1", "up"),), ())
        assert [p.what for p in routing_problems(fabric, node, look) if "BFD" in p.what] == [
            "BFD session with node3 on eth2"
        ]


async def test_ipv6_ends_without_waiting_for_anybody(mesh: Topology, configured: FrrHost) -> None:
    await apply(golden.topology("triangle"), configured)
    assert configured.ran == ["systemctl reload frr.service"]
    assert not any("vtysh -c show ip" in line for line in configured.queried)  # the only question to others


async def test_the_gate_looks_at_both(mesh: Topology, converged: Hosts) -> None:
    assert await verify(mesh, converged) == []
    converged["node1"].frr[OSPF6]["neighbors"].pop()
    converged["node2"].frr[BFD].pop()
    converged["node3"].routes[6]["node1"]["prefsrc"] = "fd00:50::77"
    assert [(p.host, p.what) for p in await verify(mesh, converged)] == [
        ("node1", "OSPFv3 adjacency with node3 on eth2"),
        ("node2", "BFD session with node3 on eth1"),
        ("node3", "kernel route to node1"),
    ]


async def test_a_missing_route_is_asked_for_in_its_version_of_ip(mesh: Topology, converged: Hosts) -> None:
    """Without -6, `ip route show` of an IPv6 address shows nothing even where there is a route."""
    converged["node3"].routes[6].clear()
    found = await verify(mesh, converged)
    assert {p.command for p in found} == {"ip -6 route show fd00:50::1", "ip -6 route show fd00:50::2"}


async def test_a_silent_loopback(mesh: Topology, converged: Hosts) -> None:
    converged["node3"].on("sh -c *ping* fd00:50::3 fd00:50::1 fd00:50::2", "fd00:50::2\n")
    found = await verify(mesh, converged)
    assert [(p.host, p.what, p.command) for p in found] == [
        ("node3", "node2's loopback does not answer", "ping -I fd00:50::3 fd00:50::2")
    ]
