"""Faults of the LAN and of Open vSwitch. Each ends by a timer if its test does not end it."""

from contextlib import contextmanager

from tests.lab.network.web_service import nics
from tests.lab.steps import NODES, process

_BREAK = """systemd-run -q --unit=repair-switch --on-active=10min chmod +x /usr/sbin/ovs-vswitchd
chmod -x /usr/sbin/ovs-vswitchd && pkill -KILL -x ovs-vswitchd"""
_REPAIR = """systemctl stop repair-switch.timer; chmod +x /usr/sbin/ovs-vswitchd
systemctl reset-failed && systemctl start openvswitch-switch ovs-vswitchd ovn-controller"""


@contextmanager
def lan_cable_pulled(lab, node, seconds=150):
    """Take the carrier from a host's LAN port. The block ends when the carrier is back."""
    with process(lab, "lab", "flap", lab.topology, nics(lab, node)[0], f"--seconds={seconds}") as flap:
        try:
            yield
        finally:
            assert flap.wait(seconds + 60) == 0


@contextmanager
def switch_daemon_broken(lab, node):
    """Kill a host's ovs-vswitchd, and keep it from starting."""
    lab.ssh(node, _BREAK)
    try:
        yield
    finally:
        lab.ssh(node, _REPAIR)


def reboot_switch(lab, seconds):
    """Take the carrier from all ports of all hosts, and wait until it is back."""
    ports = [port for node in NODES for port in nics(lab, node)[1]]
    lab.ok("lab", "flap", lab.topology, *ports, f"--seconds={seconds}", timeout=seconds + 120)
