"""Identify the OSD on a disk from its BlueStore label or from the tags of a logical volume."""

import struct
from dataclasses import dataclass
from functools import cache

from meshctl.services.parsing import parser

# A BlueStore label (bluestore_bdev_label_t in Ceph's BlueStore.cc) consists of this line, the OSD's UUID, a newline,
# two version bytes, a four-byte payload length, the payload, and a CRC-32C of everything before it. The payload
# contains a map of length-prefixed strings.
_START = b"bluestore block device\n"
_DATABASES = (b"bluefs db", b"bluefs wal")
"""The label descriptions of a device that holds only an OSD's database or write-ahead log."""
_LENGTH_AT = len(_START) + 36 + 1 + 2


@dataclass(frozen=True, slots=True)
class Label:
    """The identity of an OSD, as recorded on its disk.

    If `finished` is false, the creation of the OSD was interrupted, so the OSD has never run and has no data. If
    `whole` is false, the label's checksum is wrong and no other field can be trusted.

    `lvm` is true for an OSD on a logical volume. The LVM tags are written before the OSD is created, so they cannot
    show whether the creation was completed. `finished` is always true for such an OSD.
    """

    uuid: str
    fsid: str | None = None
    """The fsid of the OSD's cluster, or None if creating the OSD was interrupted early."""
    osd: int | None = None
    """The numeric id of the OSD."""
    finished: bool = True
    whole: bool = True
    lvm: bool = False
    database: bool = False
    """Whether the device holds only the OSD's database.

    The label of a database device without LVM contains only the OSD's UUID. It does not record that the OSD was created
    completely, so the field `finished` is always false for such a device.
    """


@parser
def bluestore_label(head: bytes) -> Label | None:
    """Parse the BlueStore label at the start of a raw OSD. Return None if there is no label."""
    if not head.startswith(_START):
        return None
    osd = _value(head, "whoami")
    return Label(
        uuid=head[len(_START) :][:36].decode("ascii", "replace"),
        fsid=_value(head, "ceph_fsid"),
        osd=int(osd) if osd and osd.isdecimal() else None,
        finished=_value(head, "ready") == "ready",  # It is written last. Ceph 20 has no `mkfs_done`.
        whole=_checksum_matches(head),
        database=any(words in head for words in _DATABASES),
    )


def _value(head: bytes, name: str) -> str | None:
    key = struct.pack("<I", len(name)) + name.encode()
    at = head.find(key) + len(key)
    if at < len(key) or at + 4 > len(head):
        return None
    (length,) = struct.unpack_from("<I", head, at)
    return head[at + 4 :][:length].decode("ascii", "replace")


def _checksum_matches(head: bytes) -> bool:
    start = _LENGTH_AT + 4
    if len(head) < start:
        return False
    end = start + int(struct.unpack_from("<I", head, _LENGTH_AT)[0])
    return len(head) >= end + 4 and struct.unpack_from("<I", head, end)[0] == crc32c(head[:end])


def crc32c(data: bytes) -> int:
    """Compute CRC-32C as Ceph does, with an initial value of 0xFFFFFFFF and no final inversion.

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
    """Parse the tags of a logical volume that holds an OSD or its database. Return None for any other volume.

    ceph-volume sets the tags in several steps. A volume whose tags do not name an OSD and a cluster yet has no label.

    >>> volume_label("ceph.cluster_fsid=f,ceph.osd_fsid=u,ceph.osd_id=3,ceph.type=block")
    Label(uuid='u', fsid='f', osd=3, finished=True, whole=True, lvm=True, database=False)
    """
    values = dict(tag.split("=", 1) for tag in tags.split(",") if "=" in tag)
    kind, osd = values.get("ceph.type"), values.get("ceph.osd_id", "")
    uuid, fsid = values.get("ceph.osd_fsid"), values.get("ceph.cluster_fsid")
    if kind not in {"block", "db"} or not (osd.isdecimal() and uuid and fsid):
        return None
    return Label(uuid, fsid, int(osd), lvm=True, database=kind == "db")
