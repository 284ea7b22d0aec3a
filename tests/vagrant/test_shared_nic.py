"""The mesh and the instances use VLANs on the management NIC, as on rented servers."""

import pytest
import yaml

from tests.vagrant.machines import MARKS, running_machines

pytestmark = [*MARKS, pytest.mark.stages]

# The rest of Ceph does not depend on the VLANs, and would double the time under emulation.
ROLES = (
    *("nics", "wiring", "system", "links", "firewall", "frr", "pki", "ovn"),
    *("ceph_packages", "ceph_config", "ceph_mon", "incus_packages", "incus", "incus_network", "lan"),
)


@pytest.fixture(scope="module")
def machines():
    with running_machines("rented") as machines:
        yield machines


def name_cable_nic_by_path(machines):
    query = ("udevadm", "info", "--query=property", "--property=ID_PATH", "--value")
    path = machines.on("node1", *query, "/sys/class/net/eth1")
    document = yaml.safe_load(machines.topology.read_text())
    document["nodes"]["node1"]["paths"] = {"slot1": path.strip()}
    document["cables"][0]["cable"] = "node1:slot1 <-> node2:eth1"
    machines.topology.write_text(yaml.safe_dump(document))


def test_each_bridge_has_its_vlan(machines, record_testsuite_property):
    name_cable_nic_by_path(machines)
    machines.bootstrap("--only", *ROLES)
    record_testsuite_property("incus", machines.incus_version())
    for bridge, vlan in (("public", 4012), ("shared", 4013)):
        assert f"id {vlan}" in machines.on("node2", "ip", "-d", "link", "show", "master", bridge)


def test_the_vlan_and_the_name_of_the_nic_return_after_a_reboot(machines):
    machines.shell("vagrant reload node1")
    machines.shell("vagrant ssh-config > ssh_config")
    assert "1 received" in machines.on("node1", "ping", "-c1", "-w120", "-Mdo", "-s1372", "192.168.33.2")
    assert "slot1" in machines.on("node1", "ip", "-br", "link")
