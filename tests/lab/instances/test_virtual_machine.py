"""A virtual machine with default settings boots, moves live, and keeps running."""

import pytest

from tests.lab.guests import SMALL, Guest

pytestmark = pytest.mark.lab

# The machine has no disk, so its firmware boots from the network, which needs random numbers.
BOOT_FROM_NETWORK = """qemu-system-x86_64 -M q35 -m 256 -accel kvm -cpu host -nodefaults -display none -serial stdio
    -drive if=pflash,readonly=on,format=raw,file=/usr/share/OVMF/OVMF_CODE_4M.fd
    -drive if=pflash,snapshot=on,format=raw,file=/usr/share/OVMF/OVMF_VARS_4M.fd
    -device virtio-rng-pci -device virtio-net-pci,romfile= -trace virtio_rng_pushed"""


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
