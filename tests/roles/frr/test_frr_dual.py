"""IPv6 beside IPv4: OSPFv3, or OpenFabric for both, over cables without IPv6 addresses of their own."""

import json
from pathlib import Path

import pytest

from meshctl.host.fake import FakeHost
from meshctl.roles.frr import parse, status
from meshctl.roles.frr.checks import RoutingState, routing_problems
from meshctl.roles.frr.igp import Interface
from meshctl.roles.frr.ospf import Ospf
from meshctl.roles.frr.ospf6 import Ospf6
from meshctl.roles.frr.parse import Adjacency
from meshctl.roles.frr.role import Frr
from meshctl.services.network import vtysh
from meshctl.topology import Node, Topology
from tests.clusters import cluster_of
from tests.fakes.frr_host import UNRULED, FrrHost, apply
from tests.roles import golden
from tests.roles.frr.routed_topologies import dual, routed_by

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


async def test_ipv6_ends_without_waiting_for_anybody(mesh: Topology) -> None:
    host = FrrHost()
    await apply(mesh, host)
    host.forget()
    await apply(golden.topology("triangle"), host)
    assert host.ran == ["systemctl reload frr.service"]
    assert not any("vtysh -c show ip" in line for line in host.queried)  # the only question to others


class DualHost(FakeHost):
    def __init__(self, mesh: Topology, node: Node) -> None:
        super().__init__(node.name)
        self.four = {
            str(mesh.node(p.peer).loopback): [
                {"nbrState": "Full/-", "ifaceAddress": p.peer_ip, "ifaceName": f"{p.nic}:x"}
            ]
            for p in node.ports
        }
        self.six = [
            {"neighborId": str(mesh.node(p.peer).loopback), "interfaceName": p.nic, "state": "Full"} for p in node.ports
        ]
        self.bfd = [{"peer": p.peer_ip, "interface": p.nic, "status": "up"} for p in node.ports]
        self.bfd += [{"peer": "fe80::1", "interface": p.nic, "status": "up"} for p in node.ports]
        others = [other for other in mesh.nodes if other is not node]
        four = [{"dst": str(o.loopback), "protocol": "ospf", "prefsrc": str(node.loopback)} for o in others]
        self.routes6 = [{"dst": str(o.loopback6), "protocol": "ospf", "prefsrc": str(node.loopback6)} for o in others]
        self.on("ip -j -4 route show", json.dumps(four)).on("sh -c *ping*").on("sh -c ip -j*rule show*", UNRULED)
        self.say()

    def say(self) -> None:
        answers = ({"neighbors": self.four}, {"neighbors": self.six}, self.bfd)
        self.on("*is-active*vtysh *", "\n".join(json.dumps(answer, indent=1) for answer in answers))
        self.on("ip -j -6 route show", json.dumps(self.routes6))


async def faults(mesh: Topology, hosts: dict[str, DualHost]) -> list[tuple[str, str]]:
    for host in hosts.values():
        host.say()
    return [(p.host, p.what) for p in await Frr(mesh).verify(cluster_of(mesh, hosts))]


async def test_the_gate_looks_at_both(mesh: Topology) -> None:
    hosts = {node.name: DualHost(mesh, node) for node in mesh.nodes}
    assert await faults(mesh, hosts) == []
    hosts["node1"].six.pop()
    hosts["node2"].bfd.pop()
    hosts["node3"].routes6[0]["prefsrc"] = "fd00:50::77"
    assert await faults(mesh, hosts) == [
        ("node1", "OSPFv3 adjacency with node3 on eth2"),
        ("node2", "BFD session with node3 on eth1"),
        ("node3", "kernel route to node1"),
    ]


async def test_a_missing_route_is_asked_for_in_its_version_of_ip(mesh: Topology) -> None:
    """Without -6, `ip route show` of an IPv6 address shows nothing even where there is a route."""
    hosts = {node.name: DualHost(mesh, node) for node in mesh.nodes}
    hosts["node3"].routes6.clear()
    hosts["node3"].say()
    found = await Frr(mesh).verify(cluster_of(mesh, hosts))
    assert {p.command for p in found} == {"ip -6 route show fd00:50::1", "ip -6 route show fd00:50::2"}


async def test_a_silent_loopback(mesh: Topology) -> None:
    hosts = {node.name: DualHost(mesh, node) for node in mesh.nodes}
    hosts["node3"].on("sh -c *ping* fd00:50::3 fd00:50::1 fd00:50::2", "fd00:50::2\n")
    found = await Frr(mesh).verify(cluster_of(mesh, hosts))
    assert [(p.host, p.what, p.command) for p in found] == [
        ("node3", "node2's loopback does not answer", "ping -I fd00:50::3 fd00:50::2")
    ]
