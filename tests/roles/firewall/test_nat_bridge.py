"""Only a host has a host's rights, although a guest behind a NAT bridge has its address."""

import json
import subprocess
import sys
from dataclasses import replace

import pytest
import yaml

from meshctl.roles.firewall.rules import rules
from meshctl.topology import loads
from meshctl.topology.machines import Bmc
from tests.ports_page import host_ports
from tests.roles.firewall import nat_scan
from tests.roles.firewall.nat_scan import (
    BMC,
    FLOATING,
    FORGED_LOOPBACK,
    FORWARDED_PORT,
    GUEST,
    GUEST6,
    INTERNET,
    LAN_DEVICE,
    LINK_LOCAL,
    NAS,
    NAS6,
    NODE1,
    NODE1_6,
    NODE1_LOOPBACK,
    NODE2,
    NODE2_LOOPBACK,
    NODE2_UNLISTED,
    OTHER_GUEST,
    OVN_ROUTER,
    SERVER,
    SERVER6,
)
from tests.roles.firewall.rule_sets import TRIANGLE, behind_nat, real

pytestmark = real

OPTIONAL_SERVICES = {
    "monitoring": {},
    "reboot": {"every": "sunday"},
    "ups": {"host": "node2", "driver": "usbhid-ups"},
    "ceph": {"gateway": {}},
}


def arrivals(topology, probes, *, filtering=("node1", "node2")):
    """Return the source address with which each probe arrives. Probes that do not arrive are left out."""
    loaded = {name: rules(topology, topology.node(name)) if name in filtering else "" for name in ("node1", "node2")}
    request = json.dumps({"rules": loaded, "probes": probes})
    argv = ["unshare", "-mn", sys.executable, nat_scan.__file__]
    done = subprocess.run(argv, input=request, capture_output=True, text=True, check=False, timeout=120)
    assert done.returncode == 0, done.stderr
    return {probe: source for probe, source in zip(probes, json.loads(done.stdout), strict=True) if source}


def probes_of_documented_ports(source, address):
    """Return the value of the column `closed` on the reference page for a probe to each port."""
    return {(source, one.protocol, address, one.number): closed for one, closed in host_ports(optional=True).items()}


def test_the_documented_ports_are_closed_to_the_lan_and_open_to_a_host():
    topology = behind_nat(**OPTIONAL_SERVICES)
    management, mesh = (probes_of_documented_ports(LAN_DEVICE, address) for address in (NODE2, NODE2_LOOPBACK))
    expected = {probe for probe, closed in management.items() if closed != "all"}
    expected |= {probe for probe, closed in mesh.items() if not closed}
    assert arrivals(topology, [*management, *mesh]).keys() == expected
    from_host = probes_of_documented_ports(NODE1_LOOPBACK, NODE2_LOOPBACK)
    assert arrivals(topology, list(from_host)).keys() == from_host.keys()


def with_cables(nic):
    """Return a cluster with cables and the same loopback addresses, in which node2 has node1's cable in this NIC."""
    content = yaml.safe_load(TRIANGLE.read_text().replace("node2:eth2", f"node2:{nic}"))
    content["nodes"]["node2"]["management_nic"] = "eth9"
    return loads(yaml.safe_dump(content | {"mesh": {"loopbacks": "10.50.21.0/24"}}), TRIANGLE)


@pytest.mark.parametrize(
    ("topology", "is_mesh_nic"),
    [(with_cables("eth0"), True), (with_cables("eth2"), False), (behind_nat(), True)],
    ids=["on a cable", "on another NIC", "with one port"],
)
def test_a_host_is_recognised_by_its_mesh_address_and_the_nic(topology, is_mesh_nic):
    with_mesh_address, with_other = (NODE1_LOOPBACK, "udp", NODE2, 6081), (LAN_DEVICE, "udp", NODE2_LOOPBACK, 6081)
    arrived = arrivals(topology, [with_mesh_address, with_other], filtering=["node2"])
    assert list(arrived) == ([with_mesh_address] if is_mesh_nic else [])


def test_a_guest_reaches_only_the_published_services_of_another_host(tmp_path):
    addresses = (NODE2, FLOATING, NODE2_LOOPBACK)
    probes = [probe for address in addresses for probe in probes_of_documented_ports(GUEST, address)]
    probes += [(GUEST, "tcp", NODE2_LOOPBACK, 80), (GUEST, "tcp", NODE2, 8444)]
    probes += [(GUEST, "tcp", NODE2, 53), (GUEST, "tcp", FLOATING, 53)]
    (password := tmp_path / "password").touch(0o600)
    password.write_text("a long password\n")
    services = OPTIONAL_SERVICES | {"monitoring": {"page": {"secret": str(password)}}}
    topology = behind_nat(**services, floating=FLOATING)
    assert arrivals(topology, probes, filtering=()) == dict.fromkeys(probes, NODE1)
    expected = {(GUEST, *service) for address in (NODE2, FLOATING) for service in published(address)}
    expected |= {(GUEST, "tcp", NODE2_LOOPBACK, 7480), (GUEST, "tcp", NODE2, 8444)}
    assert arrivals(topology, probes, filtering=["node1"]).keys() == expected


def published(address):
    return [("tcp", address, 7480), ("tcp", address, 53), ("udp", address, 53)]


def with_bmc(topology):
    bmc = Bmc(url=f"https://{BMC}", user="admin", secret=__file__)
    return replace(topology, nodes=(*topology.nodes[:2], replace(topology.nodes[2], bmc=bmc)))


def both(source, *addresses):
    return [(source, protocol, address, 7000) for protocol in ("tcp", "udp") for address in addresses]


def test_a_guest_reaches_no_bmc_and_no_link_local_address():
    topology, probes = with_bmc(behind_nat()), both(GUEST, BMC, LINK_LOCAL, SERVER, INTERNET)
    assert arrivals(topology, probes, filtering=()).keys() == set(probes)
    assert arrivals(topology, probes).keys() == set(both(GUEST, SERVER, INTERNET))


def test_a_tenant_reaches_no_private_address_unless_it_is_a_client():
    topology = behind_nat(projects={"shop": {"networks": ["nat0"]}}, firewall={"clients": [OTHER_GUEST]})
    probes = [*both(GUEST, SERVER, INTERNET), *both(GUEST6, SERVER6), *both(OTHER_GUEST, NAS)]
    assert arrivals(topology, probes).keys() == {*both(GUEST, INTERNET), *both(OTHER_GUEST, NAS)}


def test_a_neighbour_reaches_a_guest_only_through_a_forward_or_as_a_client():
    admitted = [(SERVER, "tcp", NODE1, FORWARDED_PORT), *both(NAS, OTHER_GUEST)]
    probes = [*admitted, *both(SERVER, GUEST), *both(SERVER6, GUEST6)]
    topology = behind_nat(firewall={"clients": [NAS]})
    assert arrivals(topology, probes, filtering=()).keys() == set(probes)
    assert arrivals(topology, probes).keys() == set(admitted)


def test_an_ovn_router_reaches_only_published_services_at_any_address_of_a_host():
    uplink = {"bridge": "br-lan", "gateway": "172.31.21.1/24", "range": "172.31.21.200-172.31.21.239"}
    admitted = [(OVN_ROUTER, *service) for service in published(NODE2)]
    probes = [*admitted, (OVN_ROUTER, "tcp", NODE2, 22), *both(OVN_ROUTER, NODE2_UNLISTED)]
    assert arrivals(behind_nat(uplink=uplink, ceph={"gateway": {}}), probes).keys() == set(admitted)


def test_only_hosts_send_tunnel_packets_although_a_client_reaches_the_mesh():
    probes = [(LAN_DEVICE, "udp", NODE2_LOOPBACK, 6081), (LAN_DEVICE, "udp", NODE2_LOOPBACK, 123)]
    assert list(arrivals(behind_nat(firewall={"clients": [LAN_DEVICE]}), probes)) == probes[1:]


def test_a_guest_sends_no_beacon_ospf_or_tunnel_packet_as_a_host():
    probes = [
        (GUEST, "udp", NODE2, 3790),
        (GUEST, "udp", NODE2_UNLISTED, 3790),
        (GUEST, "ospf", NODE2, 0),
        (GUEST, "ospf", NODE2_LOOPBACK, 0),
        (FORGED_LOOPBACK, "udp", NODE2_UNLISTED, 6081),
    ]
    assert arrivals(behind_nat(), probes, filtering=()).keys() == set(probes)
    assert not arrivals(behind_nat(), probes)
    from_host = [(NODE1, "udp", NODE2, 3790), (NODE1, "ospf", NODE2, 0)]
    assert arrivals(behind_nat(), from_host).keys() == set(from_host)


NFS_AT_NAS = [(GUEST, protocol, NAS, port) for protocol in ("tcp", "udp") for port in (111, 2049)]
SMB_AT_NAS = [(GUEST, "tcp", NAS, 139), (GUEST, "tcp", NAS, 445)]
NFS_ELSEWHERE = (GUEST, "tcp", SERVER, 2049)
NFS6_AT_NAS, NFS6_ELSEWHERE = (GUEST6, "tcp", NAS6, 2049), (GUEST6, "tcp", SERVER6, 2049)
OTHER_PORT = (GUEST, "tcp", NAS, 12049)
OTHER_SERVICES = [(GUEST, "udp", NAS, 53), (GUEST, "tcp", NAS, 443), (GUEST6, "udp", NAS6, 53)]
TO_SERVERS = [*NFS_AT_NAS, *SMB_AT_NAS, NFS_ELSEWHERE, NFS6_AT_NAS, NFS6_ELSEWHERE, OTHER_PORT, *OTHER_SERVICES]


@pytest.mark.parametrize(
    ("share", "rejected"),
    [
        (f"{NAS}:/films", [*NFS_AT_NAS, NFS6_AT_NAS, NFS6_ELSEWHERE]),
        (f"[{NAS6}]:/films", [*NFS_AT_NAS, NFS_ELSEWHERE, NFS6_AT_NAS]),
        ("nas.example.net:/films", [*NFS_AT_NAS, NFS_ELSEWHERE, NFS6_AT_NAS, NFS6_ELSEWHERE]),
        ({"source": f"//{NAS}/films", "options": "port=12049"}, [*SMB_AT_NAS, OTHER_PORT]),
    ],
    ids=["ipv4", "ipv6", "name", "smb"],
)
def test_a_guest_reaches_the_nas_except_at_the_ports_of_a_share(share, rejected):
    expected = {probe: NODE1_6 if probe[0] == GUEST6 else NODE1 for probe in TO_SERVERS if probe not in rejected}
    assert arrivals(behind_nat(shares={"films": share}), TO_SERVERS) == expected


def test_each_list_of_clients_admits_only_its_own_addresses_to_its_own_ports():
    firewall = {"nas_clients": [GUEST, GUEST6], "clients": [OTHER_GUEST]}
    admitted = [(GUEST, "tcp", NAS, 2049), NFS6_AT_NAS, (OTHER_GUEST, "tcp", NODE2_LOOPBACK, 3300)]
    admitted.append((NODE1, "udp", NAS, 2049))
    rejected = [(OTHER_GUEST, "tcp", NAS, 111), (GUEST, "tcp", NODE2_LOOPBACK, 6800)]
    topology = behind_nat(shares={"films": f"{NAS}:/films"}, firewall=firewall)
    assert arrivals(topology, [*admitted, *rejected], filtering=["node1"]).keys() == set(admitted)
