"""A mesh without IPv4: what follows from the topology alone, and what is refused in one."""

from ipaddress import IPv4Address, IPv6Address
from pathlib import Path

import pytest

from meshctl.services.incus import overlay
from meshctl.topology import TopologyError, bracketed, endpoint, load, loads

FILE = Path(__file__).parents[3] / "topologies/ipv6-only.yaml"
TEXT = FILE.read_text()
MESH = "  loopbacks6: fd00:50:8::/64"


def test_services_use_the_one_address_that_a_host_has() -> None:
    topology = load(FILE)
    assert [str(node.loopback) for node in topology.nodes] == ["fd00:50:8::1", "fd00:50:8::2", "fd00:50:8::3"]
    assert [node.loopback6 for node in topology.nodes] == [node.loopback for node in topology.nodes]
    assert [str(node.router_id) for node in topology.nodes] == ["0.0.0.1", "0.0.0.2", "0.0.0.3"]
    assert topology.families == {6}
    assert list(topology.prefixes) == ["loopbacks6"]


def test_cables_have_no_addresses_and_are_asked_all_the_same() -> None:
    port = load(FILE).nodes[0].ports[0]
    assert (port.address, port.peer_address, port.ip, port.peer_ip) == (None, None, "", "")
    assert port.reach == ("-L", "-I", "eth1", "ff02::1")
    assert port.payload == 1452


def test_the_overlay_is_smaller_by_the_longer_header() -> None:
    assert overlay.mtu(load(FILE)) == 1422


def test_an_address_next_to_a_port() -> None:
    assert endpoint(IPv6Address("fd00::1"), 6641) == "[fd00::1]:6641"
    assert endpoint(IPv4Address("10.50.1.1"), 6641) == "10.50.1.1:6641"
    assert (bracketed(IPv6Address("fd00::1")), bracketed(IPv4Address("10.50.1.1"))) == ("[fd00::1]", "10.50.1.1")


@pytest.mark.parametrize(
    ("old", "new", "place", "message"),
    [
        (MESH, "  mtu: 1500", "mesh", "set 'loopbacks' and 'links', or 'loopbacks6' for a mesh that is IPv6 only"),
        (MESH, "  links: 192.168.11.0/24", "mesh", "the key 'loopbacks' is missing here"),
        (MESH, f"{MESH}\n  links: 192.168.11.0/24", "mesh",
         "set 'loopbacks' as well, or remove 'links' for a mesh that is IPv6 only"),
        ("172.31.7.11,", "172.31.7.11, loopback: 10.50.1.1,", "nodes.node1.loopback",
         "this mesh is IPv6 only; set `loopback6`"),
        ("node1:eth1 <-> node2:eth2", "{cable: 'node1:eth1 <-> node2:eth2', prefix: 10.0.0.0/30}", "cables[0].prefix",
         "this mesh is IPv6 only, so its cables cannot have IPv4 addresses"),
        ("cables:", "segment: {nic: eth5}\n\ncables:", "segment",
         "hosts on one switch need IPv4; set mesh.loopbacks and mesh.links"),
        ("uplink:", "routing: {protocol: openfabric}\nuplink:", "routing.protocol",
         "openfabric needs mesh.loopbacks; use ospf"),
        ("uplink:", "ospf: {redistribute: [10.9.0.0/24]}\nuplink:", "ospf.redistribute",
         "this mesh does not route IPv4"),
        ("172.31.7.12,", "172.31.7.12, loopback6: 'fd00:50:8::1',", "nodes.node2.loopback6",
         "is already used by node1"),
        ("node1:eth1 <-> node2:eth2", "{cable: 'node1:eth1 <-> node2:eth2', mtu: 1357}", "cables[0]", "at least 1358"),
    ],
)  # fmt: skip
def test_faults_are_told_once_and_in_their_place(old: str, new: str, place: str, message: str) -> None:
    with pytest.raises(TopologyError) as caught:
        loads(TEXT.replace(old, new, 1), Path("t.yaml"))
    found = [finding for finding in caught.value.findings if message in finding.message]
    assert [finding.path for finding in found] == [place]
    assert len({finding.path for finding in caught.value.findings}) == 1
