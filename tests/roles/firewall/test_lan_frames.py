"""A guest in a LAN cannot pass for a host, but a guest that is a router still passes the hosts' packets on."""

import json
import struct
import subprocess
import sys
from ipaddress import ip_address

import pytest

from meshctl.agent.syn_probe import with_checksum
from meshctl.roles.firewall.rules import rules
from meshctl.topology.lans import patch_port
from tests.roles.firewall import frame_scan
from tests.roles.firewall.rule_sets import real, triangle

pytestmark = real

HOST, LOOPBACK, OTHER_LOOPBACK, GUEST, NAS = "172.31.0.12", "10.50.1.2", "10.50.1.3", "172.31.0.77", "172.31.0.5"
MAC = bytes.fromhex("020000000077")


def frame(kind, payload, vlans):
    tags = b"".join(struct.pack("!HH", 0x8100, vlan) for vlan in vlans)
    return (b"\xff" * 6 + MAC + tags + struct.pack("!H", kind) + payload).hex()


def ipv4(source, destination, *vlans):
    addresses = ip_address(source).packed + ip_address(destination).packed
    header = struct.pack("!BBHIBBH", 0x45, 0, 20, 0, 64, 253, 0) + addresses
    return frame(0x0800, with_checksum(header, 10), vlans)


def arp(sender):
    request = struct.pack("!HHBBH", 1, 0x0800, 6, 4, 1) + MAC + ip_address(sender).packed
    return frame(0x0806, request + bytes(6) + ip_address(NAS).packed, ())


OWN = {"own address": ipv4(GUEST, NAS), "own ARP": arp(GUEST), "own VLAN": ipv4(GUEST, NAS, 20)}
ROUTED = {"into a VLAN": ipv4(HOST, "192.168.20.5", 20)}
TO_SERVER = {"to the NAS": ipv4(HOST, NAS), "with a priority tag": ipv4(HOST, NAS, 0)}
FORGED = {
    "into the mesh": ipv4(LOOPBACK, OTHER_LOOPBACK),
    "into the mesh's VLAN": ipv4(LOOPBACK, OTHER_LOOPBACK, 4011),
    "with two tags": ipv4(LOOPBACK, OTHER_LOOPBACK, 0, 0),
    "ARP": arp(HOST),
}
FRAMES = OWN | ROUTED | TO_SERVER | FORGED


def passing(text):
    request = json.dumps({"rules": text, "patch": patch_port("home"), "frames": FRAMES})
    argv = ["unshare", "-n", sys.executable, frame_scan.__file__]
    done = subprocess.run(argv, input=request, capture_output=True, text=True, check=False, timeout=120)
    assert done.returncode == 0, done.stderr
    return set(json.loads(done.stdout))


def test_without_rules_every_frame_passes():
    assert passing("") == FRAMES.keys()


@pytest.mark.parametrize(
    ("network", "expected"),
    [
        ({"nic": "eth0"}, OWN | ROUTED),
        ({"nic": "eth7", "gateway": "172.31.0.1/24"}, OWN | ROUTED),
        ({"nic": "eth7", "gateway": "192.168.20.1/24"}, OWN | ROUTED | TO_SERVER),
    ],
    ids=["management NIC", "second NIC", "another network"],
)
def test_frames_with_the_address_of_a_host_are_dropped(network, expected):
    topology = triangle(incus={"networks": {"home": {"type": "lan", **network}}})
    assert passing(rules(topology, topology.nodes[0])) == expected.keys()
