"""A cluster whose only NIC carries SSH, the mesh and instances in the LAN, and which gets direct cables later."""

import os
import re

import pytest

from meshctl.lab.image.guest import ON_HOSTS
from tests.lab.advice import doctor
from tests.lab.bootstrap.settling import wait_until_healthy
from tests.lab.conftest import running_lab
from tests.lab.guests import SMALL, Guest, instances, launch_containers, wait_for
from tests.lab.in_lan import PC, answers, container_in_lan, example, lease, write

pytestmark = [pytest.mark.lab, pytest.mark.long]

PROJECTS = {
    "family": {"pools": ["remote"], "networks": ["home"]},
    "guests": {"pools": ["remote"], "networks": ["overlay"]},
}
ONE_PORT = example("one-port", projects=PROJECTS)
CABLED = ONE_PORT | {"cables": example("triangle")["cables"]}

SCAN = """
import socket, sys
for port in range(1, 65536):
    with socket.socket() as one:
        one.settimeout(0.01)
        one.bind((sys.argv[1], 0))
        if one.connect_ex((sys.argv[2], port)) == 0:
            print(port)
"""
DATAGRAM = """
import socket, sys
one = socket.socket(type=socket.SOCK_DGRAM)
one.settimeout(3)
one.connect((sys.argv[1], int(sys.argv[2])))
one.send(b"x")
one.recv(1)
"""


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    """The hosts have spare NICs with cables, which stay down until the last test."""
    for lab in running_lab(f"port{os.getpid()}", topology=write(tmp_path_factory.mktemp("port") / "my.yaml", CABLED)):
        write(lab.topology, ONE_PORT)
        lab.ok("bootstrap", lab.topology, "--yes", timeout=1200)
        yield lab


def test_a_second_run_changes_nothing_and_management_traffic_stays_in_the_lan(lab):
    assert lab.bootstrap()["changed"] == 0
    assert "src 172.31.21.11" in lab.ssh("node1", "ip route get 172.31.21.12")


def test_doctor_names_the_switch(lab):
    report = doctor(lab, 30)
    assert report["margin"]["hosts"] == 1
    assert "storage stops" in str(report["margin"]["switch"])


def test_a_port_scan_from_the_lan_finds_only_ssh_and_the_api(lab):
    def scan(node, source, target):
        return set(map(int, lab.ssh(node, f"python3 - {source} {target}", given=SCAN).split()))

    assert scan("node2", "10.50.21.2", "10.50.21.1") >= {3300, 6641, 6642, 6800, 8443}
    lab.ssh(PC, "ip route replace 10.50.21.0/24 via 172.31.21.11; ip address replace 10.50.21.99/32 dev lo")
    lab.ssh("node1", "ip route replace 10.50.21.99 dev br-lan")  # as if the scanner were the default router
    assert scan(PC, "172.31.21.253", "172.31.21.11") == {22, 8443}
    assert scan(PC, "172.31.21.253", "10.50.21.1") == {22}
    assert scan(PC, "10.50.21.99", "10.50.21.1") == {22}
    lab.ssh("node1", "ip route del 10.50.21.99; sysctl net.ipv4.icmp_ratemask=0")
    for target in ("172.31.21.11 6081", "172.31.21.11 3784", "10.50.21.1 123"):
        assert "No route to host" in lab.there(PC, f"python3 - {target}", given=DATAGRAM).stderr


def test_only_a_tenant_with_a_grant_gets_the_lan(lab):
    create = "incus create -q --empty probe --project"
    lab.ssh("node1", f"{create} family -n home </dev/null && {create} guests </dev/null")
    for nic in ("network=home", "nictype=bridged parent=home", "nictype=macvlan parent=br-lan"):
        refused = lab.there("node1", f"incus config device add --project guests probe eth1 nic {nic}")
        assert re.search("not allowed|Only managed", refused.stderr), refused.stderr
    lab.ssh("node1", "incus delete --project family probe && incus delete --project guests probe")


def test_the_gate_notices_a_host_whose_instances_are_cut_off(lab):
    address = container_in_lan(lab, "web", "--target node3")
    assert answers(lab, address)
    lab.ssh("node3", f"ping -c1 -w5 {address}; systemctl stop meshctl-lan; ip link del mlan4ea14058")
    assert not answers(lab, address)
    assert "on node3: instances on the network home cannot" in lab.call("doctor", lab.topology, "--timeout=30").stdout
    lab.ok("bootstrap", lab.topology, "--yes", "--only=lan")
    assert answers(lab, address)


def test_a_new_default_network_leaves_existing_instances_alone(lab):
    address = lease(lab, "web")
    write(lab.topology, example("one-port", projects=PROJECTS, networks={"home": {"type": "lan"}}))
    lab.bootstrap()
    launch_containers(lab, inner="")
    assert "network: overlay" in lab.ssh("node1", "incus config show -e inner")
    assert answers(lab, address)
    write(lab.topology, example("one-port", networks={}))
    assert "web uses it" in lab.call("bootstrap", lab.topology, "--yes").stderr
    write(lab.topology, ONE_PORT)
    lab.ssh("node1", "incus delete -f inner web")
    lab.bootstrap()


def test_a_virtual_machine_keeps_its_lease_when_it_moves_and_when_it_is_healed(lab):
    lab.ssh("node1", f"incus image import -q {ON_HOSTS} --alias guest")
    lab.ssh("node1", f"incus launch -q guest vm --vm -c security.secureboot=false {SMALL} --target node2 </dev/null")
    guest = Guest(lab, "vm", lease(lab, "vm"))
    before = guest.state()
    lab.ssh("node1", "incus move -q vm --target node3")
    guest.assert_kept_running(before)
    before = guest.state()
    lab.ok("lab", "power-off", lab.topology, "node3")
    assert guest.state(600).boot_id != before.boot_id
    guest.assert_lost_no_write(before)
    assert instances(lab)["vm"][0] != "node3"
    lab.ssh("node1", "incus delete -f vm")
    lab.ok("lab", "power-on", lab.topology, "node3")
    wait_until_healthy(lab, 400)


def test_moving_to_cables_loses_no_packet(lab):
    only_cables = {key: value for key, value in CABLED.items() if key != "segment"}
    write(lab.topology, only_cables)
    assert "Keep `segment`" in lab.call("bootstrap", lab.topology, "--yes").stderr
    lab.ssh("node1", "systemd-run -u pings -p StandardOutput=truncate:/run/pings ping -i 0.1 10.50.21.2")
    for content in (CABLED, only_cables):
        write(lab.topology, content | {"incus": content["incus"] | {"virtual_machines": False}})
        lab.bootstrap()
        wait_for("a route over the cable", lambda: "dev eth1" in lab.ssh("node1", "ip route get 10.50.21.2"), 5)
    answered = sorted(map(int, re.findall(r"seq=(\d+) ttl", lab.ssh("node1", "systemctl stop pings; cat /run/pings"))))
    assert len(answered) == answered[-1] > 100
    assert lab.bootstrap()["changed"] == 0


def test_routing_follows_the_address_to_a_new_bridge(tmp_path):
    unbridged = write(tmp_path / "my.yaml", example("one-port", networks={}))
    mesh = ("bootstrap", unbridged, "--yes", "--only", "nics", "wiring", "system", "links", "firewall", "frr")
    works = "ping -c1 -W1 10.50.21.2 && ping -c1 -W1 10.50.21.3 && ip route get 10.50.21.3"
    for lab in running_lab(f"later{os.getpid()}", topology=unbridged):
        lab.ok(*mesh)
        write(lab.topology, ONE_PORT)
        lab.ok("bootstrap", lab.topology, "--yes", "--only", "nics")
        wait_for("routes over the bridge", lambda lab=lab: "dev br-lan" in lab.there("node1", works).stdout, 10)
        lab.ok(*mesh)
        assert lab.report(*mesh)["changed"] == 0
