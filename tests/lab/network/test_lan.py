"""Hosts and instances in one LAN: by a second NIC, and by the only one, which becomes a port of a bridge."""

import os
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from meshctl.lab.names import NETNS, lab_namespace, paths
from meshctl.services.network import arp
from tests.lab.conftest import Lab, running_lab
from tests.lab.guests import wait_for
from tests.lab.in_lan import answers, container_in_lan
from tests.lab.network.own_networks import ADDRESSES, install_own_networks, reboot
from tests.lab.steps import NODES, process

pytestmark = [pytest.mark.lab, pytest.mark.long]

HOME, THREE_PORTS = "topologies/home-lan.yaml", "topologies/three-ports.yaml"
NICS = ("bootstrap", THREE_PORTS, "--yes", "--only", "nics")
LOOK = """ip -o link show | awk '{ sub(/@.*/, "", $2); print $2, $3, $5 }' | sort
ip -4 -o addr | awk '{ print $2, $4 }' | sort; ip -4 route"""


def owners(lab: Lab, address: str) -> set[str]:
    """The MAC addresses that the router hears for an address; a probe from 0.0.0.0 would be answered by every NIC."""
    router = b'$mac . pack("C4", 172, 31, 13, 1) . "\\0" x 6'
    script = arp.SCRIPT.replace(b"delete $silent", b"$silent").replace(b'$mac . "\\0" x 10', router)
    assert router in script
    argv = ["nsenter", f"--net={NETNS / lab_namespace(lab.name)}", "unshare", "-m", "sh", "-c"]
    command = f"mount -t sysfs s /sys && exec perl - management {address} 1"
    told = subprocess.run([*argv, command], input=script, capture_output=True, check=False).stdout.decode()
    return {line.split()[1] for line in told.splitlines()}


def settled(lab: Lab) -> None:
    report = lab.bootstrap()
    assert report["ok"], report["problems"]
    assert lab.bootstrap()["changed"] == 0


def test_a_second_nic_in_the_lan() -> None:
    for lab in running_lab(f"home{os.getpid()}", topology=HOME):
        settled(lab)
        assert answers(lab, container_in_lan(lab, "web"))
        for number, node in enumerate(NODES, 1):
            mac = lab.ssh(node, "cat /sys/class/net/eth0/address").strip()
            assert owners(lab, f"172.31.13.1{number}") == {mac}, "SSH must not depend on Open vSwitch"


@pytest.fixture(scope="module")
def three_ports() -> Iterator[Lab]:
    yield from running_lab(f"one{os.getpid()}", topology=THREE_PORTS)


def test_killed_run_leaves_the_nic_as_it_was(three_ports: Lab) -> None:
    """It is killed as soon as the files are there; the host takes them back."""
    before = three_ports.ssh("node1", LOOK)
    disk = paths(three_ports.name).host("node1").upper
    pending, port = Path(disk, "var/lib/meshctl/rollback/pending"), Path(disk, "etc/systemd/network/05-meshctl.network")
    with process(three_ports, *NICS):
        wait_for("the new files", lambda: pending.exists() and port.exists(), 300, pause=0.005)
    wait_for("the rollback", lambda: not pending.exists(), 90)
    assert three_ports.ssh("node1", LOOK) == before
    assert not port.exists()


def test_the_only_nic_carries_hosts_and_instances(three_ports: Lab) -> None:
    before = {node: three_ports.ssh(node, LOOK) for node in NODES}
    settled(three_ports)
    for node in NODES:
        assert "master lan" in three_ports.ssh(node, "ip -o link show eth0")
    three_ports.ok("reboot", THREE_PORTS, "--nodes", "node2", "--yes")
    settled(three_ports)
    three_ports.ok("destroy", THREE_PORTS, "--yes", "three-ports")
    for node in NODES:
        after = three_ports.ssh(node, LOOK)
        assert "lan" not in after
        assert {line for line in before[node].splitlines() if "eth0" in line} <= set(after.splitlines())


def test_what_configures_the_nic_goes_on_with_the_bridge() -> None:
    for lab in running_lab(f"own{os.getpid()}", "--image", "bare", topology=THREE_PORTS):
        install_own_networks(lab, "node1", "node2")
        before = {node: lab.ssh(node, LOOK) for node in NODES}
        assert lab.report(*NICS)["ok"]
        bridged = {node: lab.ssh(node, ADDRESSES) for node in NODES}
        assert all("lan 172.31.14.1" in one and "eth0" not in one for one in bridged.values()), bridged
        assert lab.report(*NICS)["changed"] == 0
        reboot(lab, *NODES)
        assert {node: lab.ssh(node, ADDRESSES) for node in NODES} == bridged
        lab.ok("destroy", THREE_PORTS, "--yes", "three-ports")
        assert {node: lab.ssh(node, LOOK) for node in NODES} == before
