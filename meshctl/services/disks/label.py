"""What a disk says of the OSD on it: BlueStore's label, or the tags of a logical volume. Pure functions."""

import struct
from dataclasses import dataclass
from functools import cache

from meshctl.services.parsing import parser

# A BlueStore label (bluestore_bdev_label_t in Ceph's BlueStore.cc): this line, the OSD's UUID and a line break, two
# bytes of versions, the length of the rest in four; in it a map of strings, each preceded by its length; behind it a
# CRC-32C of all that.
_START = b"bluestore block device\n"
_DATABASES = (b"bluefs db", b"bluefs wal")
"""What a label says where only an OSD's database or its journal is."""
_LENGTH_AT = len(_START) + 36 + 1 + 2


@dataclass(frozen=True, slots=True)
class Label:
    """An OSD on a disk.

    Without `finished` it has never run, and has no data: making it was interrupted. Without `whole` its checksum is
    wrong, and nothing else here can be trusted. `lvm`: on a logical volume; its tags are set before the OSD is made, so
    it always seems finished.
    """

    uuid: str
    fsid: str | None = None
    """Its cluster's; None when making it was interrupted early."""
    osd: int | None = None
    """Its number."""
    finished: bool = True
    whole: bool = True
    lvm: bool = False
    database: bool = False
    """Only its database is here. Without LVM such a label has nothing but the UUID, so it never seems finished."""


@parser
def bluestore_label(head: bytes) -> Label | None:
    """The label at the start of a raw OSD; None when there is none."""
    if not head.startswith(_START):
        return None
    osd = _value(head, "whoami")
    return Label(
        uuid=head[len(_START) :][:36].decode("ascii", "replace"),
        fsid=_value(head, "ceph_fsid"),
        osd=int(osd) if osd and osd.isdecimal() else None,
        finished=(_value(head, "mkfs_done"), _value(head, "ready")) == ("yes", "ready"),
        whole=_whole(head),
        database=any(words in head for words in _DATABASES),
    )


def _value(head: bytes, name: str) -> str | None:
    key = struct.pack("<I", len(name)) + name.encode()
    at = head.find(key) + len(key)
    if at < len(key) or at + 4 > len(head):
        return None
    (length,) = struct.unpack_from("<I", head, at)
    return head[at + 4 :][:length].decode("ascii", "replace")


def _whole(head: bytes) -> bool:
    start = _LENGTH_AT + 4
    if len(head) < start:
        return False
    end = start + int(struct.unpack_from("<I", head, _LENGTH_AT)[0])
    return len(head) >= end + 4 and struct.unpack_from("<I", head, end)[0] == crc32c(head[:end])


def crc32c(data: bytes) -> int:
    """Ceph's CRC-32C: seed of ones, nothing inverted at the end.

    >>> hex(crc32c(b"123456789") ^ 0xFFFFFFFF)
    '0xe3069283'
    """
    value = 0xFFFFFFFF
    for byte in data:
        value = value >> 8 ^ _remainder(value & 0xFF ^ byte)
    return value


@cache
def _remainder(byte: int) -> int:
    for _ in range(8):
        byte = byte >> 1 ^ (0x82F63B78 if byte & 1 else 0)
    return byte


@parser
def volume_label(tags: str) -> Label | None:
    """The OSD of a logical volume with these tags, or the one whose database it is; None for any other.

    >>> volume_label("ceph.cluster_fsid=f,ceph.osd_fsid=u,ceph.osd_id=3,ceph.type=block")
    Label(uuid='u', fsid='f', osd=3, finished=True, whole=True, lvm=True, database=False)
    """
    said = dict(tag.split("=", 1) for tag in tags.split(",") if "=" in tag)
    kind = said.get("ceph.type")
    if kind not in {"block", "db"}:
        return None
    osd = int(said["ceph.osd_id"])
    return Label(said["ceph.osd_fsid"], said["ceph.cluster_fsid"], osd, lvm=True, database=kind == "db")
