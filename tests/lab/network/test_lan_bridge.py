"""The management NIC of a PC enters and leaves its bridge with the default timers, however slow its LAN is."""

import os
import time
from collections.abc import Iterator

import pytest

from meshctl.lab import dhcp
from meshctl.lab.names import paths
from meshctl.roles.nics import lan
from meshctl.services.network import deadman
from tests.lab.conftest import ONE_PC, Lab, running_pcs
from tests.lab.guests import until
from tests.lab.steps import boot_id, output_of, process

pytestmark = [pytest.mark.lab, pytest.mark.long]

NIC, BRIDGE, ADDRESS, GATEWAY = "eno1", "lan", "172.31.14.11", "172.31.14.1"
LEASE_SECONDS = 120
CREATE = ("bootstrap", ONE_PC, "--yes", "--only", "preflight", "nics")
DESTROY = ("destroy", ONE_PC, "--yes", "one-pc")
NO_DHCP = """
set -e
systemd-run -q --on-active=400 nft delete table inet nodhcp
nft 'add table inet nodhcp; add chain inet nodhcp in { type filter hook input priority 0; }'
nft 'add rule inet nodhcp in udp dport 67 drop'
"""
TO_NETWORKD = f"""
printf '[Match]\\nName={NIC}\\n[Network]\\nDHCP=ipv4\\n' >/etc/systemd/network/10-lan.network
sed -i '/{NIC}/,$d' /etc/network/interfaces
systemctl enable systemd-networkd.service
"""


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    options = ("--spanning-tree", "--lease-time", str(LEASE_SECONDS))
    yield from running_pcs(f"bridge{os.getpid()}", *options, topology=ONE_PC)


def reboot(lab: Lab) -> None:
    boot = boot_id(lab, "node1")
    lab.there("node1", "systemctl --no-block reboot")
    until(lab, "node1", f"! grep -q {boot} /proc/sys/kernel/random/boot_id", 180)


def pause_dhcp_server(lab: Lab, seconds: float) -> None:
    """Stop the router's DHCP server until a timer continues it."""
    signal = "systemctl kill systemd-networkd.service --signal"
    timer = f"systemd-run -q --on-active={seconds} --timer-property=AccuracySec=1s"
    lab.ssh(dhcp.NAME, f"{timer} {signal} CONT && {signal} STOP")


def lifetime(lab: Lab, device: str) -> int:
    """Return the seconds for which the host's address is still valid."""
    return int(lab.ssh("node1", f"ip -4 -o address show dev {device}").split("valid_lft ")[1].split("sec")[0])


def check_network(lab: Lab, device: str, *, allow_link_local: bool = False) -> None:
    """Check that this device alone has the address and the default route, and that no change is pending.

    dhcpcd keeps a link-local address if it got no lease during a rollback; see the README of the role nics.
    """
    addresses = lab.ssh("node1", "ip -4 -o address show scope global").splitlines()
    if allow_link_local:
        addresses = [line for line in addresses if " inet 169.254." not in line]
    assert [line.split()[1:4:2] for line in addresses] == [[device, f"{ADDRESS}/24"]]
    assert lab.ssh("node1", "ip -4 route show default").split()[:5] == ["default", "via", GATEWAY, "dev", device]
    assert lab.there("node1", f"test -e {deadman.PENDING}").returncode == 1
    assert (lab.there("node1", f"test -e /sys/class/net/{BRIDGE}").returncode == 0) == (device == BRIDGE)


def check_renewal(lab: Lab, device: str) -> None:
    """Check that a DHCP client extends the lifetime of the address before it expires."""
    before = lifetime(lab, device)
    while (now := lifetime(lab, device)) <= before:
        assert now > 5
        before = now
        time.sleep(2)


def carrier_changes(lab: Lab) -> str:
    return lab.ssh("node1", f"cat /sys/class/net/{NIC}/carrier_changes")


def kill_during_the_outage(lab: Lab, *arguments: str) -> None:
    """Kill a run while the host waits for its lease, and return when the host is back with the change unconfirmed."""
    pending = paths(lab.name).host("node1").upper / deadman.PENDING.lstrip("/")
    pause_dhcp_server(lab, 20)
    with process(lab, *arguments) as run:
        while not pending.exists():
            assert run.poll() is None
            time.sleep(0.1)
        time.sleep(3)
    until(lab, "node1", "test -e /run/meshctl-rollback/succeeded", 90)


def test_the_labs_spanning_tree_delays_the_lease(lab: Lab) -> None:
    lines = lab.ssh("node1", "journalctl -t dhcpcd -o short-unix -g 'carrier acquired|eno1: offered'").splitlines()
    carrier, offer = sorted(float(line.split()[0]) for line in lines)[:2]
    assert offer - carrier >= 29


def test_the_link_stays_up_and_the_bridge_survives_renewals_and_a_reboot(lab: Lab) -> None:
    before = carrier_changes(lab)
    lab.ok(*CREATE)
    assert carrier_changes(lab) == before
    check_network(lab, BRIDGE)
    assert GATEWAY in lab.ssh("node1", "cat /etc/resolv.conf")
    check_renewal(lab, BRIDGE)
    reboot(lab)
    check_network(lab, BRIDGE)
    assert lab.report(*CREATE)["changed"] == 0


def test_the_next_run_takes_a_killed_destroy_back(lab: Lab) -> None:
    before = carrier_changes(lab)
    kill_during_the_outage(lab, *DESTROY)
    lab.ok(*CREATE)
    assert carrier_changes(lab) == before
    check_network(lab, BRIDGE)
    assert f"restored {lan.HOOK}" in lab.ssh("node1", f"cat {deadman.FOLDER}/report")


def test_destroy_returns_the_network_although_the_dhcp_server_is_slow(lab: Lab) -> None:
    before = carrier_changes(lab)
    pause_dhcp_server(lab, 35)
    lab.ok(*DESTROY)
    assert carrier_changes(lab) == before
    check_network(lab, NIC)
    check_renewal(lab, NIC)


def test_a_bridge_that_gets_no_lease_is_rolled_back(lab: Lab) -> None:
    before = carrier_changes(lab)
    lab.ssh(dhcp.NAME, NO_DHCP)
    done = lab.call(*CREATE)
    lab.ssh(dhcp.NAME, "nft delete table inet nodhcp")
    said = output_of(done)
    assert done.returncode == 4, said
    assert f"rolled back: it did not finish within 100 s: {BRIDGE} has " in said
    assert f"instead of {ADDRESS}" in said
    assert carrier_changes(lab) == before
    check_renewal(lab, NIC)
    check_network(lab, NIC, allow_link_local=True)


def test_a_failing_ifup_is_rolled_back_at_once(lab: Lab) -> None:
    """The owner's command also makes meshctl use `ifdown`, so the switch blocks the port during the rollback."""
    lab.ssh("node1", f"echo '    post-up test $IFACE = {NIC}' >>/etc/network/interfaces")
    done = lab.call(*CREATE)
    said = output_of(done)
    assert done.returncode == 4, said
    assert "ifup: failed to bring up" in said
    check_renewal(lab, NIC)
    check_network(lab, NIC, allow_link_local=True)


def test_a_port_that_must_go_down_waits_for_spanning_tree(lab: Lab) -> None:
    """The bridge also has a lease from an earlier attempt, for which dhcpcd first asks in vain."""
    lab.ssh("node1", f"cp /var/lib/dhcpcd/{NIC}.lease /var/lib/dhcpcd/{BRIDGE}.lease")
    lab.ssh("node1", "sed -i /post-up/d /etc/network/interfaces")
    lab.ssh("node1", "echo '    post-down touch /run/went-down' >>/etc/network/interfaces")
    before = carrier_changes(lab)
    lab.ok(*CREATE)
    assert carrier_changes(lab) != before
    lab.ssh("node1", "test -e /run/went-down")
    check_network(lab, BRIDGE)
    lab.ok(*DESTROY)
    check_network(lab, NIC)


def test_networkd_rolls_back_and_waits_for_a_slow_dhcp_server(lab: Lab) -> None:
    lab.ssh("node1", TO_NETWORKD)
    reboot(lab)
    before = carrier_changes(lab)
    kill_during_the_outage(lab, *CREATE)
    for command, device in ((CREATE, BRIDGE), (DESTROY, NIC)):
        pause_dhcp_server(lab, 30)
        lab.ok(*command)
        check_network(lab, device)
    assert carrier_changes(lab) == before
