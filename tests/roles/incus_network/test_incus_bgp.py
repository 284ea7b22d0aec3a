"""Incus' own BGP server beside FRR."""

import json
from dataclasses import replace
from ipaddress import IPv6Interface

import pytest

from meshctl.contract.cluster import Cluster
from meshctl.host.base import Result
from meshctl.host.fake import FakeHost
from meshctl.roles.incus_network import bgp, checks, wanted
from meshctl.topology import Topology
from tests.clusters import cluster_of
from tests.roles import golden

SUMMARY = json.dumps({"ipv4Unicast": {"peers": {"127.0.0.1": {"state": "Established"}}}})


@pytest.fixture
def mesh() -> Topology:
    return golden.topology("uplink")


def cluster(mesh: Topology) -> Cluster:
    hosts = {
        node.name: FakeHost(node.name).on("perl - bgpd *", SUMMARY).on("incus config set *") for node in mesh.nodes
    }
    return cluster_of(mesh, hosts)


def test_the_physical_network_tells_frr_and_has_routes_to_give(mesh: Topology) -> None:
    uplink = wanted.uplink(mesh)
    assert uplink
    assert uplink.config["ipv4.routes"] == "198.51.100.0/24"
    assert (uplink.config["bgp.peers.frr.address"], uplink.config["bgp.peers.frr.asn"]) == ("127.0.0.1", "64512")
    plain = wanted.uplink(golden.topology("triangle"))
    assert plain
    assert sorted(plain.config) == ["ipv4.gateway", "ipv4.ovn.ranges"]


def test_nobody_asks_for_a_gateway_that_he_may_have_himself(mesh: Topology) -> None:
    assert checks.gateways(mesh, mesh.nodes[0]) == []
    six = mesh.uplink.model_copy(update={"gateway6": IPv6Interface("2001:db8:7::1/64")})
    assert checks.gateways(replace(mesh, uplink=six), mesh.nodes[0]) == ["2001:db8:7::1"], "VRRP holds none of IPv6"
    assert checks.uplink(mesh, {node.name: {} for node in mesh.nodes}) == []
    assert checks.gateways(golden.topology("triangle"), mesh.nodes[0])


async def test_every_member_gets_a_server_once(mesh: Topology) -> None:
    incus = cluster(mesh)
    host = incus.leader
    for node in mesh.nodes:
        host.on(f"incus query /1.0?target={node.name}", json.dumps({"config": {}}))
    await bgp.converge(host, incus, {})
    assert host.ran[0] == "incus config set core.bgp_asn=64512"
    assert host.ran[2] == (
        "incus config set --target node2 core.bgp_address=127.0.0.2:1790 core.bgp_routerid=203.0.113.10"
    )
    assert len(host.ran) == 4
    host.ran.clear()
    for node in mesh.nodes:
        host.on(f"incus query /1.0?target={node.name}", json.dumps({"config": bgp.member(mesh, node)}))
    await bgp.converge(host, incus, {"core.bgp_asn": "64512"})
    assert host.ran == []


async def test_frr_has_to_hear_incus_on_every_host(mesh: Topology) -> None:
    incus = cluster(mesh)
    assert await bgp.problems(incus) == []
    incus.hosts["node3"].on("perl - bgpd *", SUMMARY.replace("Established", "Active"))
    (problem,) = await bgp.problems(incus)
    assert (problem.host, problem.seen) == ("node3", "Active")


async def test_without_bgp_nobody_is_asked() -> None:
    triangle = golden.topology("triangle")
    silent = cluster_of(triangle)
    await bgp.converge(silent.leader, silent, {})
    assert await bgp.problems(silent) == []
    assert checks.uplink(triangle, {node.name: {"203.0.113.1": Result((), 0, "", "")} for node in triangle.nodes}) == []
