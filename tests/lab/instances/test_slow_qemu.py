"""QEMU responds too late when Incus starts. The host must run virtual machines all the same."""

import os

import pytest

from tests.lab.conftest import running_lab
from tests.lab.guests import SMALL, until

pytestmark = [pytest.mark.lab, pytest.mark.long]

QEMU = "/usr/bin/qemu-system-x86_64"
DELAYS = "/root/delays"
WRAPPER = f"""#!/bin/sh
case "$*" in *-nographic*-mon*)
    if [ -s {DELAYS} ]; then sed -i 1d {DELAYS}; exec sleep 30; fi
esac
exec {QEMU}.prompt "$@"
"""
RUNS = "incus list vm -f csv -c s | grep -x RUNNING"


@pytest.fixture(scope="module")
def lab():
    for lab in running_lab(f"slow{os.getpid()}"):
        lab.ssh("node2", f"mv {QEMU} {QEMU}.prompt && cat >{QEMU} && chmod +x {QEMU}", given=WRAPPER)
        yield lab


def delay(lab, checks):
    """Make QEMU on node2 miss the next checks."""
    lab.ssh("node2", f"seq {checks} >{DELAYS} && sync {DELAYS}")


def assert_starts_a_machine(lab):
    """All delays have happened, and node2 can start a virtual machine."""
    assert not lab.ssh("node2", f"cat {DELAYS}")
    lab.ssh("node2", f"incus create -q --empty --vm new -c security.secureboot=false {SMALL} --target node2 </dev/null")
    lab.ssh("node2", "incus start new && incus delete -f new")


def test_during_the_first_bootstrap(lab):
    delay(lab, 1)
    lab.ssh("node2", "systemctl stop incus.service")
    assert lab.bootstrap()["ok"]
    assert_starts_a_machine(lab)


def test_when_meshctl_restarts_incus(lab):
    delay(lab, 1)
    assert lab.report("certs", "renew", lab.topology, "--yes")["ok"]
    assert_starts_a_machine(lab)


def test_when_meshctl_reboots_the_host(lab):
    delay(lab, 1)
    assert lab.report("reboot", lab.topology, "--nodes=node2", "--yes")["ok"]
    assert_starts_a_machine(lab)


def test_the_virtual_machines_return_after_a_power_failure(lab):
    options = f"-c security.secureboot=false -c cluster.evacuate=stop {SMALL} --storage local --target node2"
    lab.ssh("node2", f"incus create -q --empty --vm vm {options} </dev/null && incus start vm && sync")
    delay(lab, 1)
    lab.ok("lab", "power-off", lab.topology, "node2")
    lab.ok("lab", "power-on", lab.topology, "node2")
    until(lab, "node2", "journalctl -u meshctl-instances | grep 'check of QEMU failed'", 240)
    until(lab, "node2", RUNS, 240)
    assert_starts_a_machine(lab)


def test_a_qemu_that_stays_broken_is_reported_with_advice_that_works(lab):
    lab.ok("verify", lab.topology, "--wait=300")
    delay(lab, 3)
    lab.ssh("node2", "systemctl restart incus")
    until(lab, "node2", f"test $(wc -l <{DELAYS}) = 1 && systemctl is-active incus", 120)
    done = lab.call("verify", lab.topology, "--wait=120")
    assert "Incus cannot run virtual machines" in done.stdout + done.stderr
    shown = "journalctl -u incus -g 'not operational|QEMU'"
    assert shown in done.stdout + done.stderr
    assert "QEMU monitor connect error" in lab.ssh("node2", shown)
    assert lab.ssh("node2", f"sleep 65; cat {DELAYS}") == "3\n", "the guard has restarted Incus a second time"
    lab.ssh("node2", f": >{DELAYS} && systemctl restart incus")
    assert_starts_a_machine(lab)
