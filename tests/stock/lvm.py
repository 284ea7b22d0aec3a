"""Watch the LVM metadata on a disk of the running host, from outside, to cut the power at a chosen step."""

import struct
import time
from pathlib import Path

# The header of the metadata area, and the offset and size of the committed text in it (lib/format_text/layout.h).
_AREA = 4096
_HEADER = struct.Struct("<4x16s20xQQ")
_MAGIC = b" LVM2 x[5A%r0N*>"
_FIRST_EXTENT = 1 << 20


def committed_metadata(disk: Path) -> str:
    """Return the current description of the disk's volume group, or "" if the disk is not in a group."""
    with disk.open("rb", buffering=0) as file:
        file.seek(_AREA)
        magic, offset, size = _HEADER.unpack(file.read(_HEADER.size))
        if magic != _MAGIC:
            return ""
        file.seek(_AREA + offset)
        return file.read(size).decode(errors="replace")


def group_name(disk: Path) -> str:
    return committed_metadata(disk).partition(" ")[0]


def first_volume_starts_with(disk: Path, magic: bytes) -> bool:
    with disk.open("rb", buffering=0) as file:
        file.seek(_FIRST_EXTENT)
        return file.read(len(magic)) == magic


def wait_for_step(disk: Path, step, process) -> None:
    """Return as soon as the disk has a new volume group and `step(disk)` is true. The process must still run."""
    earlier = group_name(disk)
    while group_name(disk) in {"", earlier} or not step(disk):
        assert process.poll() is None, f"meshctl exited with {process.returncode} before {step.__name__}"
        time.sleep(0.02)


# The steps of `ceph-volume lvm prepare`, in their order.


def volume_group(disk):
    return bool(group_name(disk))


def logical_volume(disk):
    return "logical_volumes" in committed_metadata(disk)


def first_tags(disk):
    return "ceph.type=" in committed_metadata(disk)


def luks_header(disk):
    return first_volume_starts_with(disk, b"LUKS")


def bluestore_label(disk):
    return first_volume_starts_with(disk, b"bluestore block device")
