"""What the look at a disk prints (`meshctl/services/disks/look.sh`), made of what is on it."""

import base64
import json
import struct
from collections.abc import Collection
from uuid import UUID

from meshctl.services.disks.label import crc32c

SIZE = 8589934592
FINISHED = {"ready": "ready"}  # The labels of Ceph 18, as in disk_host.py, also have `mkfs_done`.


def label(uuid: str, *, damaged: bool = False, kind: str = "main", **said: str) -> bytes:
    """The first 4 KiB of a raw OSD; what a label says (`ceph_fsid`, `whoami`, …) is written as BlueStore does.

    `kind`: "bluefs db" for its database.
    """
    pairs = b"".join(_text(word) for pair in sorted(said.items()) for word in pair)
    body = bytes(32) + _text(kind) + struct.pack("<I", len(said)) + pairs
    head = b"bluestore block device\n" + uuid.encode() + b"\n\x02\x01" + struct.pack("<I", len(body)) + body
    return (head + struct.pack("<I", crc32c(head) ^ int(damaged))).ljust(4096, b"\0")


def _text(word: str) -> bytes:
    return struct.pack("<I", len(word)) + word.encode()


def volume(uuid: str, fsid: str, osd: int = 0, *, kind: str = "block") -> str:
    """A line of `pvs` about a logical volume of an OSD."""
    tags = f"ceph.block_device=/dev/x,ceph.cluster_fsid={fsid},ceph.osd_fsid={uuid},ceph.osd_id={osd},ceph.type={kind}"
    return f"  ceph-1|osd-{kind}-{uuid}|{tags}|1\n"


def marked(number: int, mark: str) -> str:
    """Return a UUID as ceph-volume generates it under meshctl's wrapper."""
    return str(UUID(f"{number:017}{mark}"))


def told(
    path: str,
    head: bytes | None = bytes(4096),
    *,
    signatures: Collection[str] = (),
    volumes: str = "",
    behind: str = "nothing",
    **device: object,
) -> str:
    """The sections of one disk. `head`: its first 4 KiB, None when they can't be read; `device`: more from `lsblk`."""
    listed = {"name": path, "type": "disk", "size": SIZE, "ro": False, "rota": True, "mountpoints": [None], **device}
    found = {
        "disk": f"{path}\nblock",
        "lsblk": json.dumps({"blockdevices": [listed]}),
        "wipefs": json.dumps({"signatures": [{"type": kind} for kind in signatures]}) if signatures else "",
        "head": base64.b64encode(head or b"").decode(),
        "tags": volumes,
        "behind": behind,
    }
    return "".join(f"\n@@ {name} {path}\n{content}\n" for name, content in found.items())
