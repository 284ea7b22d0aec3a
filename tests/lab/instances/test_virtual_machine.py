"""A virtual machine with default settings boots, moves live, and keeps running.

A host also runs virtual machines if QEMU responds too late when Incus starts.
"""

import pytest

from tests.lab.guests import SMALL, Guest, until
from tests.lab.steps import hardware

pytestmark = pytest.mark.lab

# The machine has no disk, so its firmware boots from the network, which needs random numbers.
BOOT_FROM_NETWORK = """qemu-system-x86_64 -M q35 -m 256 -accel kvm -cpu host -nodefaults -display none -serial stdio
    -drive if=pflash,readonly=on,format=raw,file=/usr/share/OVMF/OVMF_CODE_4M.fd
    -drive if=pflash,snapshot=on,format=raw,file=/usr/share/OVMF/OVMF_VARS_4M.fd
    -device virtio-rng-pci -device virtio-net-pci,romfile= -trace virtio_rng_pushed"""
QEMU = "/usr/bin/qemu-system-x86_64"
DELAYS = "/root/delays"
WRAPPER = f"""#!/bin/sh
case "$*" in *-nographic*-mon*)
    if [ -s {DELAYS} ]; then sed -i 1d {DELAYS}; exec sleep 30; fi
esac
exec {QEMU}.prompt "$@"
"""


def test_a_virtual_machine_boots_and_moves_live(cluster):
    guest = Guest.launch(cluster, "vm", f"{SMALL} --target node1")
    try:
        before = guest.state()
        cluster.ssh("node1", "incus move -q vm --target node2")
        assert guest.host() == "node2"
        guest.assert_kept_running(before)
        guest.assert_clean_volume()
    finally:
        guest.delete()


@pytest.mark.long
def test_the_firmware_does_not_read_virtio_rng(cluster):
    """The firmware hangs if a timer interrupts such a read (tianocore/edk2#11987)."""
    output = cluster.ssh("node1", f"timeout 45 {' '.join(BOOT_FROM_NETWORK.split())} </dev/null 2>&1 || true")
    assert "Start PXE" in output
    assert "virtio_rng_pushed" not in output


@pytest.fixture
def lab(cluster):
    """Yield the cluster with a wrapper around QEMU on node2, which `delay` controls."""
    cluster.ssh("node2", f"mv {QEMU} {QEMU}.prompt && cat >{QEMU} && chmod +x {QEMU}", given=WRAPPER)
    yield cluster
    cluster.ssh("node2", f"mv {QEMU}.prompt {QEMU}")


def delay(lab, checks):
    """Make QEMU on node2 miss the next checks."""
    lab.ssh("node2", f"seq {checks} >{DELAYS} && sync {DELAYS}")


def assert_starts_a_machine(lab):
    """All delays have happened, and node2 can start a virtual machine."""
    assert not lab.ssh("node2", f"cat {DELAYS}")
    lab.ssh("node2", f"incus create -q --empty --vm new -c security.secureboot=false {SMALL} --target node2 </dev/null")
    lab.ssh("node2", "incus start new && incus delete -f new")


@pytest.mark.long
def test_a_slow_qemu_is_checked_again_when_meshctl_restarts_incus(lab):
    delay(lab, 1)
    assert lab.report("certs", "renew", lab.topology, "--yes")["ok"]
    assert_starts_a_machine(lab)


@pytest.mark.long
def test_the_machines_return_after_a_power_failure_although_qemu_is_slow(lab):
    options = f"-c security.secureboot=false -c cluster.evacuate=stop {SMALL} --storage local --target node2"
    lab.ssh("node2", f"incus create -q --empty --vm vm {options} </dev/null && incus start vm && sync")
    delay(lab, 1)
    hardware(lab, "power-off", "node2")
    hardware(lab, "power-on", "node2")
    until(lab, "node2", "journalctl -u meshctl-instances | grep 'check of QEMU failed'", 240)
    until(lab, "node2", "incus list vm -f csv -c s | grep -x RUNNING", 240)
    assert_starts_a_machine(lab)
    lab.ok("verify", lab.topology, "--wait=300")
    lab.ssh("node2", "incus delete -f vm")


@pytest.mark.long
def test_a_qemu_that_stays_broken_is_reported_with_advice_that_works(lab):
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
