"""Bare hosts with netplan, static IPv6 routes and one address each, whose instances leave through a NAT bridge."""

import os
import sys

import pytest

from tests.lab.conftest import running_lab
from tests.lab.guests import wait_for
from tests.lab.in_lan import container_in_lan, example, write
from tests.lab.network.outside_network import outside
from tests.lab.network.own_networks import INSTALL, NETPLAN, reboot

pytestmark = [pytest.mark.lab, pytest.mark.long]

CAGE = {
    "cluster": "cage",
    "nodes": {f"node{i}": {"address": f"2001:db8:a:1::10{i}", "disks": ["/dev/sdb"]} for i in (1, 2, 3)},
    "cables": example("triangle")["cables"],
    "mesh": {"loopbacks6": "2001:db8:a:1::/64", "renderer": "netplan"},
    "routing": {"protocol": "static"},
    "incus": example("rented", virtual_machines=False, storage={"local": {"driver": "dir"}})["incus"],
    "packages": {"extra": ["qemu-utils", "qemu-block-extra"]},  # for the lab's `rbd map`
}


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    topology = write(tmp_path_factory.mktemp("cage") / "my.yaml", CAGE)
    for lab in running_lab(f"cage{os.getpid()}", "--image", "bare", topology=topology):
        for node, section in CAGE["nodes"].items():
            text = NETPLAN.format(address=f'"{section["address"]}/64", 192.0.2.{node[-1]}/24')
            lab.ssh(
                node, f"[ -d /etc/netplan ] || sh -c '{INSTALL}' sh netplan.io /etc/netplan/50-own.yaml", given=text
            )
        reboot(lab, *CAGE["nodes"])
        lab.ok("bootstrap", lab.topology, "--yes", timeout=1200)
        yield lab


def test_a_second_run_changes_nothing_and_the_owner_has_the_name_local(lab):
    assert lab.bootstrap()["changed"] == 0
    assert lab.ssh("node1", "incus storage list -f csv -c n").split() == ["local", "meshctl-local", "remote"]


def test_the_lan_reaches_the_api_but_not_the_other_services(lab):
    connect = "import socket; socket.create_connection(('2001:db8:a:1::101', {}), 3)"
    ports = (22, 3300, 6641, 6643, 6800, 8443)
    open_ports = [port for port in ports if not outside(lab, sys.executable, "-c", connect.format(port)).returncode]
    assert open_ports == [22, 8443]


def test_an_instance_reaches_a_router_that_knows_only_the_hosts(lab):
    assert outside(lab, "ip", "address", "replace", "192.0.2.254/24", "dev", "management").returncode == 0
    assert container_in_lan(lab, "web").startswith("10.158.0.")
    inside = "incus exec web -- /bin/busybox"
    lab.ssh("node1", f"{inside} ip route add default via 10.158.0.1 && {inside} ping -c3 -w20 192.0.2.254")
    lab.ssh("node1", "incus delete -f web")


def test_the_routes_return_after_a_boot_and_go_round_a_cut_cable(lab):
    reboot(lab, "node1")
    route = "ping -c1 -W1 2001:db8:a:1::102 && ip route get 2001:db8:a:1::102"
    wait_for("the direct route", lambda: "dev eth1" in lab.there("node1", route).stdout, 30)
    lab.ok("lab", "cut", lab.topology, "node1", "node2")
    wait_for("the detour", lambda: "dev eth2" in lab.there("node1", route).stdout, 10)
