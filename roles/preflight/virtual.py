"""Whether a host can give a disk to a virtual machine: it needs KVM, the disk, and for a PCI device an IOMMU."""

import asyncio
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field

from meshctl.contract.role import Problem
from meshctl.host.base import Host
from meshctl.services.disks import DiskFacts, read_disks
from meshctl.topology import Node

from . import disks

_VFIO = "vfio-pci"
"""The driver of a device that a virtual machine has."""

# Prints `kvm`, `iommu`, and each device that is there with its driver. Arguments: PCI addresses.
_LOOK = r"""
[ ! -e /dev/kvm ] || echo kvm
[ ! -d /sys/kernel/iommu_groups/0 ] || echo iommu
cd /sys/bus/pci/devices && for at; do [ ! -d "$at" ] || echo "$at $(basename "$(readlink "$at/driver")")"; done
exit 0
"""

_NEEDED = {
    "kvm": (
        "KVM",
        "ls -l /dev/kvm",
        "Switch virtualisation on in the firmware (VT-x, AMD-V), or for a virtual machine on its host (nested).",
    ),
    "iommu": (
        "IOMMU",
        "ls /sys/kernel/iommu_groups",
        "Switch it on in the firmware (VT-d, AMD-Vi); Intel's also needs intel_iommu=on on the kernel's command line.",
    ),
}
"""What it is called, the command that shows it, and the way to it."""


@dataclass(frozen=True, slots=True)
class Seen:
    """What a host has for its `vm` disks."""

    there: Mapping[str, str] = field(default_factory=dict)
    """`kvm`, `iommu`, and PCI address → driver."""
    disks: Mapping[str, DiskFacts] = field(default_factory=dict)


async def look(node: Node, host: Host) -> Seen:
    """Asks nothing where no disk is for a virtual machine."""
    if not node.vm_disks:
        return Seen()
    argv = ["sh", "-c", _LOOK, "sh", *(disk.pci for disk in node.vm_disks if disk.pci)]
    paths = [disk.path for disk in node.vm_disks]
    told, found = await asyncio.gather(host.query(argv, ok=None), read_disks(host, paths, users=True))
    lines = (line.partition(" ") for line in told.stdout.splitlines())
    return Seen({word: driver for word, _, driver in lines}, found)


def check(node: Node, seen: Seen, fsid: str | None, wipe: Collection[str]) -> Iterator[Problem]:
    """What keeps the host from running these virtual machines; a disk that one has already is not looked at."""
    if not node.vm_disks:
        return
    needed = ("kvm", "iommu") if any(disk.pci for disk in node.vm_disks) else ("kvm",)
    yield from (_lacking(node, *_NEEDED[word]) for word in needed if word not in seen.there)
    for disk in node.vm_disks:
        if disk.pci and disk.pci not in seen.there:
            what, advice = f"there is no PCI device {disk.pci} for {disk.path}", "Name the disk as it is there."
            command = "ls -l /dev/disk/by-path"
            yield Problem(node.name, what, disk.pci, "not there", command, advice, final=True)
        elif seen.there.get(disk.pci) != _VFIO:
            yield from disks.one(node, seen.disks[disk.path], fsid, wipe=disk.path in wipe)


def _lacking(node: Node, lacks: str, command: str, advice: str) -> Problem:
    what = f"the host has no {lacks}, without which no virtual machine can have {node.vm_disks[0].path}"
    advice = f"{advice} Or take `vm` out of the disk's line: the host then runs the OSD itself."
    return Problem(node.name, what, lacks, "none", command, advice, final=True)
