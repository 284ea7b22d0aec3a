"""The rules, in a real packet filter: who gets through to what."""

import subprocess
import sys
from pathlib import Path

import pytest

from meshctl.roles.firewall.role import Firewall
from meshctl.roles.firewall.rules import rules
from meshctl.topology import Topology
from tests.roles import golden
from tests.roles.firewall.rule_sets import real, triangle

BGP = {
    "asn": 64512,
    "hosts": "203.0.113.8/29",
    "providers": {"provider1": {"address": "203.0.113.2", "asn": 64601}},
    "vrrp": 5,
}


def scanned(topology: Topology | None, uplink: str = "eth3") -> set[str]:
    """What `scan.py` finds open on node1; without rules where there is no topology."""
    text = rules(topology, topology.nodes[0]) if topology else ""
    argv = ["unshare", "-mn", sys.executable, str(Path(__file__).with_name("scan.py")), uplink]
    done = subprocess.run(argv, input=text, capture_output=True, text=True, check=False, timeout=120)
    assert done.returncode == 0, done.stderr
    return set(done.stdout.splitlines())


def reached(found: set[str], who: str, address: str) -> set[str]:
    return {line.split(" ", 2)[2] for line in found if line.startswith(f"{who} {address} ")}


OVN, CEPH, GENEVE, BFD, CLOCK = {"tcp 6641"}, {"tcp 3300", "tcp 6800", "tcp 6900"}, "udp 6081", "udp 3784", "udp 123"
MANAGEMENT, LOOPBACK, FAR, UPLINK = "172.31.0.11", "10.50.1.1", "10.50.1.2", "203.0.113.9"
OWNERS = {"tcp 22", "tcp 80", "tcp 179", "udp 67", "udp 514"}
"""What is none of meshctl's on a host of this topology."""


@real
def test_without_rules_everybody_reaches_everything() -> None:
    found = scanned(None)
    everything = {*OWNERS, *OVN, *CEPH, GENEVE, BFD, CLOCK, "tcp 8443", "tcp 7480"}
    for who in ("lan", "node2", "uplink", "instance"):
        assert reached(found, who, LOOPBACK) == everything
    assert reached(found, "lan", FAR) == {"tcp 3300"}


@real
def test_the_mesh_is_there_for_its_members_only() -> None:
    before, found = scanned(None), scanned(triangle())
    assert reached(found, "node2", LOOPBACK) == reached(before, "node2", LOOPBACK)
    for who in ("lan", "instance"):
        assert reached(found, who, LOOPBACK) == OWNERS
        assert reached(found, who, FAR) == set()
    assert reached(found, "lan", MANAGEMENT) == {*OWNERS, "tcp 6900", "tcp 7480", "tcp 8443"}
    """Services of the owner's with Ceph's ports, and Incus on the management address, are no concern of the mesh."""


@real
def test_a_mesh_with_ipv6_is_closed_as_well() -> None:
    found = scanned(triangle(mesh={"loopbacks6": "fd00:50::/64"}))
    assert reached(found, "node2", "fd00:50::1") == {"tcp 3300", "tcp 6641"}
    assert reached(found, "lan", "fd00:50::1") == set()
    assert reached(scanned(None), "lan", "fd00:50::1") == {"tcp 3300", "tcp 6641"}


@real
def test_uplink_and_instances_reach_no_host() -> None:
    found = scanned(triangle(incus={"networks": {"lan0": {"type": "bridge"}}}))
    assert {line for line in found if line.startswith("uplink")} == {
        f"uplink {MANAGEMENT} tcp 22",
        f"uplink {UPLINK} tcp 53",
    }
    assert {line for line in found if line.startswith("instance")} == {
        "instance 10.9.0.1 tcp 53",
        "instance 10.9.0.1 udp 67",
    }


@real
def test_the_providers_routers_have_their_sessions() -> None:
    found = scanned(triangle(uplink={"bgp": BGP}), "br-uplink")
    assert reached(found, "provider", UPLINK) == {"tcp 179", "udp 3784", "tcp 53"}
    assert {line for line in found if line.startswith("uplink")} == {f"uplink {UPLINK} tcp 53"}
    assert not reached(found, "lan", LOOPBACK) & {"tcp 179"}


def test_the_providers_routers_are_let_in_by_both_versions_of_ip() -> None:
    router = {"address": "203.0.113.2", "address6": "2001:db8:7::2", "asn": 64601}
    mesh = triangle(
        uplink={
            "gateway6": "2001:db8:7::1/64",
            "bgp": {**BGP, "hosts6": "2001:db8:7::10/124", "providers": {"provider1": router}},
        }
    )
    text = rules(mesh, mesh.nodes[0])
    for saddr in ("ip saddr 203.0.113.2", "ip6 saddr 2001:db8:7::2"):
        assert f"{saddr} tcp dport 179 accept" in text
        assert f"{saddr} udp dport 3784 accept" in text


@real
def test_incus_is_open_where_the_topology_says() -> None:
    found = scanned(triangle(incus={"api": "all"}))
    for who, address in (("lan", LOOPBACK), ("lan", MANAGEMENT), ("instance", LOOPBACK)):
        assert "tcp 8443" in reached(found, who, address)
    assert not reached(found, "lan", LOOPBACK) & CEPH


@real
def test_s3_is_for_everybody() -> None:
    found = scanned(triangle(ceph={"gateway": {}}))
    for who, address in (("lan", MANAGEMENT), ("lan", LOOPBACK), ("uplink", UPLINK), ("instance", LOOPBACK)):
        assert "tcp 7480" in reached(found, who, address)
    assert "tcp 3300" not in reached(found, "lan", LOOPBACK)


@real
def test_clients_are_let_in() -> None:
    found = scanned(triangle(firewall={"clients": ["172.31.0.99"]}))
    assert reached(found, "lan", LOOPBACK) >= {*OVN, *CEPH, "tcp 8443"}
    assert reached(found, "lan", FAR) == {"tcp 3300"}
    assert not reached(found, "instance", LOOPBACK) & CEPH


@real
@pytest.mark.parametrize("file", sorted(golden.TOPOLOGIES.glob("*.yaml")), ids=lambda file: file.stem)
def test_the_kernel_takes_the_rules_of_every_example(file: Path) -> None:
    topology = golden.topology(file.stem)
    for node in topology.nodes:
        subprocess.run(
            ["unshare", "-n", "nft", "-f", "-"], input=rules(topology, node).encode(), check=True, timeout=30
        )


def test_files_are_as_reviewed() -> None:
    off = triangle(firewall={"enabled": False})
    golden.check(
        __file__,
        Firewall,
        {
            "triangle": triangle(),
            "colo": golden.topology("colo"),
            "triangle-off": off,
        },
    )
