"""Inspect the properties and contents of disks with one shell script and one parser.

`look.sh` defines the shell functions `disk PATH` and `users PATH`. A script that is appended to it can call them to
print the sections that this module parses.
"""

import base64
import json
import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, NamedTuple

from meshctl.host.base import Host
from meshctl.services.parsing import parse_output, parser

from .label import Label, bluestore_label, volume_label

LOOK = Path(__file__).with_name("look.sh").read_bytes()
"""The shell functions that inspect disks. Callers append the script that calls them."""

_ASK = '{ for disk; do disk "$disk"; %sdone; } 2>/dev/null </dev/null\nexit 0\n'
_SECTION = re.compile(r"^@@ (\S+)(?: (\S+))?\n", re.MULTILINE)
_HEAD = 4096
_WHOLE_DISK = 0xEE
_BLANK_BYTES = (b"\x00", b"\xff")
"""The values that a block which was never written can read as. The NVMe specification allows both."""

Sections = Mapping[tuple[str, str], str]


class _Volume(NamedTuple):
    """A logical volume, or free space in a volume group."""

    group: str
    name: str
    label: Label | None
    physical_volumes: int


@dataclass(frozen=True, slots=True)
class Part:
    """A partition, logical volume or RAID array on a disk. `holds` is the format of its contents."""

    name: str
    kind: str
    holds: str = ""


@dataclass(frozen=True, slots=True)
class DiskFacts:
    """The properties and contents of the device at a disk's path.

    `kind` is "block", "other" or "missing". `unknown_data` is true if the first bytes are neither blank nor in a known
    format. `users` is filled only on request, and lists the processes that have the disk open ("kernel 0" for the
    kernel).
    """

    path: str
    real: str
    kind: str
    size: int = 0
    readable: bool = False
    """Whether the first 4 KiB of the disk could be read and the search for signatures succeeded."""
    read_only: bool = False
    rotational: bool = False
    model: str = ""
    serial: str = ""
    mounts: tuple[str, ...] = ()
    parts: tuple[Part, ...] = ()
    signatures: tuple[str, ...] = ()
    osds: tuple[Label, ...] = ()
    """The OSDs on the disk: either one raw OSD with a BlueStore label, or the OSDs on its logical volumes."""
    volume_groups: tuple[str, ...] | None = None
    """The LVM volume groups that the whole disk belongs to.

    The value is None if the disk is not an LVM physical volume or if LVM is not installed.
    """
    physical_volumes: int = 0
    """The number of physical volumes in the disk's volume group, or 0 if the disk is not in a group."""
    other_volumes: tuple[str, ...] = ()
    """The logical volumes on the disk that do not hold an OSD."""
    ceph_volumes: tuple[str, ...] = ()
    """The logical volumes that hold OSDs, as `GROUP/VOLUME`."""
    databases: Mapping[str, Label] = field(default_factory=dict)
    """The logical volumes that hold OSD databases, as `GROUP/VOLUME`, each with the label of its OSD."""
    partition: bool = False
    empty_table: bool = False
    """Whether the disk contains nothing but a partition table without partitions."""
    unknown_data: bool = False
    users: tuple[str, ...] = ()
    head: str = field(default="", repr=False)
    """The first 4 KiB in base64, used to detect that the disk has changed. The data may include an OSD's key."""

    @property
    def title(self) -> str:
        """The disk's path, model, serial number and size, for messages."""
        what = (self.model or "unknown model", self.serial or "no serial number", f"{self.size / 1e9:.1f} GB")
        return f"{self.path} ({', '.join(what)})"

    @property
    def lvm(self) -> bool:
        """Whether the disk or one of its partitions is an LVM physical volume."""
        return "LVM2_member" in (*self.signatures, *(part.holds for part in self.parts))

    @property
    def osd(self) -> Label | None:
        """The first OSD on the disk, if there is one."""
        return self.osds[0] if self.osds else None


async def read_disks(host: Host, paths: Sequence[str], *, users: bool = False) -> dict[str, DiskFacts]:
    """Inspect disks of a host and return the facts by path.

    With `users`, also find the processes that have the disks open, which may take a second.
    """
    if not paths:
        return {}
    argv = ["sh", "-s", "--", *paths]
    result = await host.query(argv, stdin=LOOK + (_ASK % ('users "$disk"; ' if users else "")).encode())
    return parse_output(host.name, argv, disks, result.stdout)


@parser
def sections(output: str) -> dict[tuple[str, str], str]:
    """Split the output of `look.sh` into sections, keyed by (section name, disk path)."""
    marks = list(_SECTION.finditer(output))
    ends = [*(mark.start() for mark in marks), len(output)][1:]
    return {(mark[1], mark[2] or ""): output[mark.end() : end].strip() for mark, end in zip(marks, ends, strict=True)}


@parser
def disks(output: str) -> dict[str, DiskFacts]:
    """Parse the output of `look.sh` into the facts of each disk, keyed by path."""
    return of_sections(sections(output))


def of_sections(found: Sections) -> dict[str, DiskFacts]:
    """Build the facts of each disk from the sections that `look.sh` printed.

    Raises KeyError, ValueError, TypeError or IndexError if a section is malformed.
    """
    return {path: _disk(found, path) for name, path in found if name == "disk"}


def _disk(found: Sections, path: str) -> DiskFacts:
    real, kind = found["disk", path].splitlines()[-2:] if "\n" in found["disk", path] else (path, found["disk", path])
    if kind != "block":
        return DiskFacts(path, real, kind)
    top = json.loads(found["lsblk", path])["blockdevices"][0]
    head = base64.b64decode(found["head", path])
    listed, volumes = found["wipefs", path], _volumes(found["tags", path])
    signatures, parts = _signatures(listed), tuple(_part(device) for device in _walk(top) if device is not top)
    raw, on_lvm = bluestore_label(head), [lv for lv in volumes if lv.label and not lv.label.database]
    return DiskFacts(
        path=path,
        real=real,
        kind=kind,
        size=int(top["size"] or 0),
        readable=len(head) == _HEAD and listed != "failed",
        read_only=bool(top["ro"]),
        rotational=bool(top.get("rota")),
        model=_word(top.get("model")),
        serial=_word(top.get("serial")),
        mounts=tuple(mount for device in _walk(top) for mount in device.get("mountpoints", ()) if mount),
        parts=parts,
        signatures=signatures,
        osds=(raw,) if raw else tuple(lv.label for lv in on_lvm if lv.label),
        volume_groups=_unique(lv.group for lv in volumes) if volumes else None,
        physical_volumes=max((lv.physical_volumes for lv in volumes), default=0),
        other_volumes=_unique(lv.name for lv in volumes if lv not in on_lvm),
        ceph_volumes=_unique(f"{lv.group}/{lv.name}" for lv in on_lvm),
        databases={f"{lv.group}/{lv.name}": lv.label for lv in volumes if lv.label and lv.label.database},
        partition=_word(top.get("type")) == "part",
        empty_table=not parts and blank_table(head) and found.get(("behind", path)) == "nothing",
        unknown_data=not signatures and not _is_blank(head),
        users=tuple(found.get(("users", path), "").splitlines()),
        head=found["head", path],
    )


def _is_blank(data: bytes) -> bool:
    return any(data == byte * len(data) for byte in _BLANK_BYTES)


def _walk(device: dict[str, Any]) -> list[dict[str, Any]]:
    return [device, *(below for child in device.get("children", ()) for below in _walk(child))]


def _part(device: dict[str, Any]) -> Part:
    return Part(device["name"], _word(device.get("type")), _word(device.get("fstype")))


def _word(value: object) -> str:
    return " ".join(str(value or "").split())


def _unique(names: Iterable[str]) -> tuple[str, ...]:
    return tuple(dict.fromkeys(name for name in names if name))


def _volumes(lines: str) -> list[_Volume]:
    """Parse LVM report lines of the form `GROUP|VOLUME|TAGS|PHYSICAL VOLUMES`.

    A line for free space has no volume, and a line for a disk outside any group has neither group nor volume. A volume
    has one line for each of its segments.
    """
    return [_volume(*line.strip().split("|", 3)) for line in dict.fromkeys(lines.splitlines()) if "|" in line]


def _volume(group: str, name: str, tags: str, physical_volumes: str = "") -> _Volume:
    return _Volume(group, name, volume_label(tags), int(physical_volumes or 0))


def _signatures(text: str) -> tuple[str, ...]:
    """Return the signature types in the output of `wipefs --json`, which is empty for a disk without signatures."""
    return _unique(entry["type"] for entry in json.loads(text)["signatures"]) if text not in {"", "failed"} else ()


def blank_table(head: bytes) -> bool:
    """Return whether the first 4 KiB of a disk contain only a partition table without partitions.

    An MBR has four 16-byte entries starting at offset 446. A GPT has one protective MBR entry (type 0xEE), a header in
    the second sector, and its entries from the third sector on. Only 512-byte sectors are recognised.
    """
    if head[510:512] != b"\x55\xaa" or any(head[:440]):
        return False
    used = [entry for entry in (head[at : at + 16] for at in range(446, 510, 16)) if any(entry)]
    if not used:
        return not any(head[512:])
    return len(used) == 1 and used[0][4] == _WHOLE_DISK and head[512:520] == b"EFI PART" and not any(head[1024:])
