"""Hosts that keep their own NICs with netplan, ifupdown and ifupdown2 become a cluster that survives a reboot."""

import os
import re
from collections.abc import Iterator

import pytest

from tests.lab.conftest import Lab, running_lab
from tests.lab.guests import wait_for
from tests.lab.network.own_networks import ADDRESSES, OWN, install_own_networks, reboot, replug

pytestmark = [pytest.mark.lab, pytest.mark.long]
OURS = {
    "node1": "/etc/network/interfaces.d/meshctl",
    "node2": "/etc/netplan/90-meshctl.yaml",
    "node3": "/etc/network/interfaces.d/meshctl",
}


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    """Bare hosts whose management NIC systemd-networkd knows nothing of."""
    for lab in running_lab(f"nets-{os.getpid()}", "--image", "bare"):
        install_own_networks(lab, *OWN)
        yield lab


def test_each_host_goes_on_with_its_own_program(lab: Lab) -> None:
    report = lab.bootstrap()
    assert report["ok"], report["problems"]
    for node, path in OURS.items():
        assert "# has: eth1 192.168.11." in lab.ssh(node, f"cat {path}")
        assert "05-meshctl" not in lab.ssh(node, "ls /etc/systemd/network")
    assert lab.bootstrap()["changed"] == 0


def test_links_are_there_after_a_reboot(lab: Lab) -> None:
    """By what the host's own program reads at boot: meshctl is not asked."""
    before = {node: lab.ssh(node, ADDRESSES) for node in OWN}
    reboot(lab, *OWN)
    assert {node: lab.ssh(node, ADDRESSES) for node in OWN} == before
    report = lab.bootstrap()
    assert report["ok"], report["problems"]
    assert report["changed"] == 0


@pytest.mark.parametrize("node", OWN)
def test_drift_is_repaired(lab: Lab, node: str) -> None:
    before = lab.ssh(node, ADDRESSES)
    lab.ssh(node, "ip addr flush dev eth1; ip link set eth2 mtu 1400")
    report = lab.report("bootstrap", lab.topology, "--only", "wiring", "links", "--yes")
    assert report["ok"], report["problems"]
    assert report["changed"] > 0
    assert lab.ssh(node, ADDRESSES) == before
    assert "mtu 1500" in lab.ssh(node, "ip -o link show eth2")


def test_netplan_configures_a_nic_that_reappears(lab: Lab) -> None:
    before = lab.ssh("node2", ADDRESSES)
    lab.ssh("node2", replug("eth1"))
    wait_for("the address", lambda: lab.ssh("node2", ADDRESSES) == before, 30)


def test_the_udev_rule_for_ifupdown2_configures_a_nic_that_reappears(lab: Lab) -> None:
    """A container has no udev daemon, so the test runs the command that udev finds for the event."""
    before = lab.ssh("node3", ADDRESSES)
    lab.ssh("node3", replug("eth1"))
    assert lab.ssh("node3", ADDRESSES) != before
    event = lab.ssh("node3", "udevadm test --action=add /sys/class/net/eth1 2>/dev/null")
    (command,) = set(re.findall(r"/usr/bin/systemd-run .*ifup eth1", event))
    lab.ssh("node3", command)
    wait_for("the address", lambda: lab.ssh("node3", ADDRESSES) == before, 30)


def test_host_with_netplan_that_is_cut_off_comes_back_as_it_was(lab: Lab, breaking: str) -> None:
    look = f"cat /etc/netplan/* /run/systemd/network/*; {ADDRESSES}"
    before = lab.ssh("node2", look)
    done = lab.call("bootstrap", breaking, "--only", "wiring", "links", "--yes")
    assert done.returncode == 4
    assert f"restored {OURS['node2']}" in done.stdout + done.stderr
    assert lab.ssh("node2", look) == before
    lab.ok("bootstrap", lab.topology, "--yes")
