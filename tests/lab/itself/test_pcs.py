"""The hosts of `lab up --pc` are as slow as PCs. Only lower limits are checked, because a busy machine adds delays."""

import os
import time

import pytest

from meshctl.lab.dhcp import NAME as ROUTER
from tests.lab.conftest import running_pcs
from tests.lab.guests import wait_for
from tests.lab.steps import without_power

pytestmark = [pytest.mark.lab, pytest.mark.long]

CARRIER = "cat /sys/class/net/{}/carrier"
LEASE_LEFT = "ip -4 -oneline address show eno1 | grep -oP 'valid_lft \\K[0-9]+'"


@pytest.fixture(scope="module")
def lab():
    yield from running_pcs(f"pcs{os.getpid()}", "--lease-time", "40")


def wait_for_carrier(lab, node, nic, wanted):
    wait_for(f"carrier {wanted} on {nic}", lambda: lab.ssh(node, CARRIER.format(nic)).strip() == wanted, 30)


def test_a_host_is_as_the_installer_leaves_it(lab):
    assert lab.ssh("node2", "systemctl is-system-running --wait").strip() == "running"
    assert lab.ssh("node2", "systemctl is-active ifup@enp3s0 apt-daily.timer").split() == ["active", "active"]
    assert "proto dhcp src 172.31.14.12" in lab.ssh("node2", "ip route show default")
    wait_for("a route for IPv6", lambda: "proto ra" in lab.ssh("node2", "ip -6 route show default"), 60)
    assert lab.ssh("node2", "systemd-run --quiet --pipe --wait locale decimal_point").strip() == ","
    assert lab.ssh("node2", "for program in sudo python3 ceph; do command -v $program; done; true") == ""


@pytest.mark.parametrize("change", ["down; ip link set enp1s0f0 up", "mtu 9000"])
def test_both_ends_of_a_cable_lose_their_carrier_for_seconds(lab, change):
    lab.ssh("node1", "ip link set enp1s0f0 up")
    lab.ssh("node2", "ip link set enp1s0f1 up")
    wait_for_carrier(lab, "node2", "enp1s0f1", "1")
    began = time.monotonic()
    lab.ssh("node1", f"ip link set enp1s0f0 {change}")
    wait_for_carrier(lab, "node2", "enp1s0f1", "0")
    wait_for_carrier(lab, "node1", "enp1s0f0", "1")
    assert time.monotonic() - began >= 4


def test_a_flap_takes_the_carrier_once(lab):
    losses = "cat /sys/class/net/enp0s31f6/carrier_down_count"
    before = int(lab.ssh("node3", losses))
    lab.ok("lab", "flap", lab.topology, "node3:enp0s31f6")
    assert wait_for("the LAN port", lambda: lab.there("node3", losses).stdout, 60) == f"{before + 1}\n"


def test_a_lease_is_renewed(lab):
    wait_for("an old lease", lambda: int(lab.ssh("node1", LEASE_LEFT)) < 30, 60)
    wait_for("a renewed lease", lambda: int(lab.ssh("node1", LEASE_LEFT)) > 30, 60)


def test_the_gateway_is_away_while_the_router_reboots(lab):
    """The test before has left node1 with a lease that outlasts the reboot."""
    with without_power(lab, ROUTER):
        assert "100% packet loss" in lab.ssh("node1", "LC_ALL=C ping -c 1 -w 2 172.31.14.1 || true")
    lab.ssh("node1", "ping -c 1 -w 30 172.31.14.1")
