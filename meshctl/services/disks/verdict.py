"""Classify the contents of a disk. This module alone decides whether a disk may be overwritten."""

from collections.abc import Iterator, Mapping
from enum import Enum

from meshctl.services.ceph.osdmap import Osd

from .facts import DiskFacts, Part
from .label import Label
from .leftovers import untagged_volumes

SYSTEM_MOUNTS = frozenset({"/", "/boot", "/boot/efi", "/efi", "/usr", "/var", "/var/lib", "/etc"})
"""The mount points that identify a disk as the system disk."""


class Verdict(Enum):
    """The classification of a disk's contents.

    If the OSDs on one disk are classified differently, the disk gets the value that is defined first in this enum.
    """

    MISSING = "does not exist"
    UNUSABLE = "can't be used"
    """The disk cannot be read, cannot be written, or is an RBD image."""
    FOREIGN = "is not empty"
    """The disk holds data that is not Ceph's, or a damaged label that may belong to a real OSD."""
    OTHER_CLUSTER = "belongs to another Ceph cluster"
    DAMAGED = "is damaged"
    """The OSD map shows that the disk's OSD has run, but the label on the disk is incomplete."""
    PURGED = "has an OSD that was removed from this cluster"
    OURS = "has an OSD of this cluster"
    UNFINISHED = "has an OSD that was only partly created"
    """The OSD has never run and has no data."""
    EMPTY = "is empty"


def judge_disk(disk: DiskFacts, fsid: str | None, osds: Mapping[str, Osd] | None = None) -> Verdict:
    """Classify the contents of a disk.

    A disk may be overwritten without the operator's consent only if it is empty or holds a partly created OSD.

    `fsid` identifies the Ceph cluster, and is None before the cluster is created. `osds` holds the cluster's OSDs by
    UUID, and is None if Ceph was not queried. In that case, an OSD counts as part of this cluster unless its label
    shows otherwise.
    """
    if disk.kind != "block":
        return Verdict.MISSING
    if _fault(disk):
        return Verdict.UNUSABLE
    if not describe(disk):
        return Verdict.EMPTY
    untagged = untagged_volumes(disk, fsid, "block")
    if untagged is None and (not disk.osds or disk.other_volumes):
        return Verdict.FOREIGN
    labels = [*disk.osds, *(Label(uuid, fsid, finished=False, lvm=True) for uuid in (untagged or {}).values())]
    if not labels:  # ceph-volume has created only the volume group.
        return Verdict.OURS if osds is None else Verdict.UNFINISHED
    return min((_osd_verdict(label, fsid, osds) for label in labels), key=list(Verdict).index)


def _osd_verdict(label: Label, fsid: str | None, osds: Mapping[str, Osd] | None) -> Verdict:
    if label.database or not label.whole or (label.fsid or fsid) is None:
        return Verdict.FOREIGN
    if label.fsid not in {None, fsid}:
        return Verdict.OTHER_CLUSTER
    if osds is None:
        return Verdict.OURS
    known = osds.get(label.uuid)
    if not label.finished:
        return _incomplete_osd_verdict(label, known)
    if known is None:
        return Verdict.PURGED
    return Verdict.UNFINISHED if label.lvm and known.new else Verdict.OURS


def _incomplete_osd_verdict(label: Label, known: Osd | None) -> Verdict:
    """Classify a valid label whose mkfs never finished, or a logical volume of this cluster without tags.

    No OSD of any cluster has run on such a disk, unless the OSD map says so. The map can lack the OSD, because a
    ceph-volume that fails without meshctl's wrapper purges it.
    """
    if known is None or known.new:
        return Verdict.UNFINISHED
    return Verdict.FOREIGN if label.lvm else Verdict.DAMAGED


def describe(disk: DiskFacts) -> str:
    """Describe the contents and faults of a disk for messages. Return "" if the disk is empty."""
    return "; ".join(_contents(disk))


def _fault(disk: DiskFacts) -> str:
    if disk.real.startswith("/dev/rbd"):  # A guest can give its partition the label or UUID of a missing disk.
        return f"the RBD image {disk.real}, which is not a disk of this host"
    if not disk.size:
        return "a size of 0 bytes"
    if disk.read_only:
        return "read-only"
    return "" if disk.readable else "its first bytes can't be read"


def _contents(disk: DiskFacts) -> Iterator[str]:
    if disk.kind != "block":
        yield "no such file" if disk.kind == "missing" else "something that is not a block device"
        return
    if fault := _fault(disk):
        yield fault
    yield from map(_osd, disk.osds)
    if SYSTEM_MOUNTS.intersection(disk.mounts):
        yield "this host's operating system"
    if disk.mounts:
        yield ", ".join("in use as swap" if mount == "[SWAP]" else f"mounted on {mount}" for mount in disk.mounts)
    if disk.volume_groups:
        yield f"LVM volume group {', '.join(disk.volume_groups)}"
    if disk.parts:
        yield ", ".join(f"{part.kind} {part.name}{f' ({part.holds})' if part.holds else ''}" for part in disk.parts)
    raw = any(not osd.lvm for osd in disk.osds)
    if disk.signatures and not raw and not disk.empty_table:
        yield f"signatures: {', '.join(disk.signatures)}"
    if disk.unknown_data and not raw:
        yield "data in an unknown format (possibly an encrypted disk)"


def _osd(label: Label) -> str:
    of = f" of the Ceph cluster {label.fsid}" if label.fsid else ""
    if not label.whole:
        return f"a damaged label of an OSD{of} ({label.uuid})"
    if label.database:
        return f"the database of an OSD ({label.uuid})"
    state = "" if label.fsid and label.finished else " that was only partly created"
    return f"an OSD{of}{state} ({label.uuid}{', on LVM' if label.lvm else ''})"


def obstacle(disk: DiskFacts) -> tuple[str, str] | None:
    """Return why a disk must not be wiped and how the operator can fix that, or None if it may be wiped."""
    if SYSTEM_MOUNTS.intersection(disk.mounts):
        return "is the system disk", "Configure a different disk in the topology."
    if disk.mounts:
        frees = (f"swapoff {disk.path}" if m == "[SWAP]" else f"umount {m}" for m in disk.mounts)
        return "is in use", f"If this is the right disk, free it: {'; '.join(frees)}"
    if disk.lvm and disk.volume_groups != ():
        return "belongs to LVM", _lvm_advice(disk)
    if used := [part for part in disk.parts if part.kind != "part"]:
        return "is in use", f"If this is the right disk, free it: {'; '.join(map(_free, used))}"
    if disk.users:
        users = ", ".join(f"{name} (process {pid})" for name, pid in (user.rsplit(" ", 1) for user in disk.users))
        users = users.replace("kernel (process 0)", "the kernel: mounted elsewhere, or part of an array or a pool")
        return (
            f"is in use by {users}",
            f"If this is the right disk, find and stop the programs that use it: lsblk {disk.path}; lsof {disk.path}",
        )
    return None


_FREES = {"crypt": "cryptsetup close {}", "lvm": "lvchange --activate n {}", "mpath": "multipath -f {}"}
_FREES |= {f"raid{level}": "mdadm --stop {}" for level in (0, 1, 4, 5, 6, 10)}


def _free(part: Part) -> str:
    return _FREES.get(part.kind, "dmsetup remove {}").format(part.name)


def _lvm_advice(disk: DiskFacts) -> str:
    """Return advice for removing a disk from LVM by hand.

    A volume group may span several disks, so only the operator knows whether it may be removed.
    """
    if disk.osds and not disk.other_volumes:
        remove = f"ceph-volume lvm zap --destroy {disk.path}"
    else:
        groups = disk.volume_groups or ("GROUP",)
        remove = "; ".join([*(f"vgremove {name}" for name in groups), f"pvremove {disk.path}"])
    check = f"pvs -o pv_name,vg_name,lv_name {disk.path}"
    return f"The volume group may span other disks. Check it with: {check}. Then remove it by hand: {remove}"
