#!/usr/bin/python3
"""`qemu-system-x86_64` on a lab host: the real QEMU, with an emulated CPU instead of KVM and without a vsock device."""

import os
import re
import sys
from pathlib import Path

REAL = "/usr/bin/qemu-system-x86_64.real"
# Without RDRAND, the firmware reads virtio-rng, and hangs if a timer interrupts that (tianocore/edk2#11987).
CPU = "qemu64,+ssse3,+sse4.1,+sse4.2,+popcnt,+rdrand"


def emulated_config(text: str) -> str:
    """Return the configuration file that Incus wrote, without KVM, VGA and the section of the vsock device.

    With an emulated CPU, QEMU deadlocks when it refreshes the VGA display while the firmware resets that device.
    """
    text = text.replace('accel = "kvm"', 'accel = "tcg"').replace('"virtio-vga"', '"virtio-gpu-pci"')
    return re.sub(r'\[device "qemu_vsock"\]\n(.+\n)+', "", text)


def emulated_arguments(arguments: list[str]) -> list[str]:
    """Return QEMU's arguments with the accelerator and the CPU model replaced."""
    replaced = {"-accel": "tcg", "-cpu": CPU}
    return [replaced.get(before, word) for before, word in zip(["", *arguments], arguments, strict=False)]


def main() -> None:
    """Rewrite the configuration, and become the real QEMU."""
    arguments = emulated_arguments(sys.argv[1:])
    if "-readconfig" in arguments:
        config = Path(arguments[arguments.index("-readconfig") + 1])
        config.write_text(emulated_config(config.read_text()))
        # Open vSwitch in user space does not complete a checksum that the guest left to its NIC.
        arguments += ["-global", "virtio-net-device.csum=off"]
    os.execv(REAL, [REAL.removesuffix(".real"), *arguments])  # noqa: S606  (no shell is wanted)


if __name__ == "__main__":
    main()
