"""A mesh that is IPv6 only: OSPFv3 alone, over cables without any address to state."""

import json

import pytest

from meshctl.contract.cluster import Cluster
from meshctl.host.fake import FakeHost
from meshctl.roles.frr import maintenance
from meshctl.roles.frr.role import Frr
from meshctl.topology import Node
from tests.clusters import cluster_of
from tests.fakes.frr_host import UNRULED, FrrHost, apply
from tests.roles import golden

MESH = golden.topology("ipv6-only")
AVOID = "vtysh -c configure terminal -c router ospf6 -c stub-router administrative"


class SixHost(FakeHost):
    """What a converged host says; `routes` by the name of the host that they lead to."""

    def __init__(self, node: Node) -> None:
        super().__init__(node.name)
        self.neighbours = [
            {"neighborId": str(MESH.node(p.peer).router_id), "interfaceName": p.nic, "state": "Full"}
            for p in node.ports
        ]
        self.routes = {
            port.peer: {
                "dst": str(MESH.node(port.peer).loopback), "gateway": "fe80::5054:ff:fe00:1", "dev": port.nic,
                "protocol": "ospf", "prefsrc": str(node.loopback),
            }
            for port in node.ports
        }  # fmt: skip
        self.sessions = [{"peer": "fe80::1", "interface": port.nic, "status": "up"} for port in node.ports]
        self.on("sh -c *ping*").on("sh -c ip -j*rule show*", UNRULED)
        self.on("*vtysh -c show daemons -c show running-config*", " zebra ospf6d\nrouter ospf6\nexit\n")
        self.say()

    def say(self) -> None:
        answers = ({"neighbors": self.neighbours}, self.sessions)
        self.on("*-c show running-config -c show ipv6 *", "\n".join(json.dumps(answer, indent=1) for answer in answers))
        self.on("ip -j -6 route show", json.dumps(list(self.routes.values())))


@pytest.fixture
def hosts() -> dict[str, SixHost]:
    return {node.name: SixHost(node) for node in MESH.nodes}


@pytest.fixture
def cluster(hosts: dict[str, SixHost]) -> Cluster:
    return cluster_of(MESH, hosts)


async def test_a_second_run_changes_nothing() -> None:
    host = FrrHost()
    await apply(MESH, host)
    assert host.ran
    host.forget()
    await apply(MESH, host)
    assert (host.ran, host.written) == ([], [])


async def test_the_gate_asks_for_ipv6_only(cluster: Cluster, hosts: dict[str, SixHost]) -> None:
    assert await Frr(MESH).verify(cluster) == []
    assert not any("-4" in line or "ip ospf" in line for host in hosts.values() for line in host.queried)


async def test_every_fault_is_named(cluster: Cluster, hosts: dict[str, SixHost]) -> None:
    hosts["node1"].neighbours.pop()
    hosts["node2"].sessions[0]["status"] = "down"
    del hosts["node3"].routes["node1"]
    for host in hosts.values():
        host.say()
    assert [(p.host, p.what, p.expected) for p in await Frr(MESH).verify(cluster)] == [
        ("node1", "OSPFv3 adjacency with node3 on eth2", "router 0.0.0.3, Full"),
        ("node2", "BFD session with node1 on eth2", "up"),
        ("node3", "kernel route to node1", "fd00:50:8::1 by OSPFv3 with source fd00:50:8::3"),
    ]


async def test_transit_traffic_is_told_by_the_nic_that_it_leaves_through(
    cluster: Cluster, hosts: dict[str, SixHost]
) -> None:
    """Next hops are link-local there, and say nothing about whose they are."""
    leaving, other = MESH.node("node1"), hosts["node2"]
    hosts["node1"].on(AVOID)
    direct = other.routes["node3"]["dev"]
    looks = 0

    def converge() -> None:
        nonlocal looks
        looks += 1
        if looks == 2:
            other.routes["node3"]["dev"] = direct
            other.say()

    other.routes["node3"]["dev"] = other.routes["node1"]["dev"]
    other.on("ip -j -6 route show", json.dumps(list(other.routes.values())), then=converge)
    await maintenance.drain(leaving, hosts["node1"], cluster)
    assert (looks, hosts["node1"].ran) == (2, [AVOID])
