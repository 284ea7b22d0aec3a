"""A mesh that is IPv6 only: OSPFv3 alone, over cables without any address to state."""

import json

import pytest

from meshctl.roles.frr import maintenance
from tests.clusters import cluster_of
from tests.roles import golden
from tests.roles.frr.routing_hosts import BFD, OSPF6, Hosts, converged_hosts, verify

MESH = golden.topology("ipv6-only")
AVOID = "vtysh -c configure terminal -c router ospf6 -c stub-router administrative"


@pytest.fixture
def hosts() -> Hosts:
    return converged_hosts(MESH)


async def test_the_gate_asks_for_ipv6_only(hosts: Hosts) -> None:
    assert await verify(MESH, hosts) == []
    assert not any("-4" in line or "ip ospf" in line for host in hosts.values() for line in host.queried)


async def test_every_fault_is_named(hosts: Hosts) -> None:
    hosts["node1"].frr[OSPF6]["neighbors"].pop()
    hosts["node2"].frr[BFD][0]["status"] = "down"
    del hosts["node3"].routes[6]["node1"]
    assert [(p.host, p.what, p.expected) for p in await verify(MESH, hosts)] == [
        ("node1", "OSPFv3 adjacency with node3 on eth2", "router 0.0.0.3, Full"),
        ("node2", "BFD session with node1 on eth2", "up"),
        ("node3", "kernel route to node1", "fd00:50:8::1 by OSPFv3 with source fd00:50:8::3"),
    ]


async def test_transit_traffic_is_told_by_the_nic_that_it_leaves_through(hosts: Hosts) -> None:
    """Next hops are link-local there, and say nothing about whose they are."""
    for node in MESH.nodes:
        for port in node.ports:
            hosts[node.name].routes[6][port.peer] |= {"gateway": "fe80::5054:ff:fe00:1", "dev": port.nic}
        hosts[node.name].show()
    leaving, other = hosts["node1"], hosts["node2"]
    leaving.on(AVOID).on("*vtysh -c show daemons -c show running-config*", " zebra ospf6d\nrouter ospf6\nexit\n")
    routes = other.routes[6]
    direct = routes["node3"]["dev"]
    looks = 0

    def converge() -> None:
        nonlocal looks
        looks += 1
        if looks == 2:
            routes["node3"]["dev"] = direct
            other.show()

    routes["node3"]["dev"] = routes["node1"]["dev"]
    other.on("ip -j -6 route show", json.dumps(list(routes.values())), then=converge)
    await maintenance.drain(MESH.node("node1"), leaving, cluster_of(MESH, hosts))
    assert (looks, leaving.ran) == (2, [AVOID])
