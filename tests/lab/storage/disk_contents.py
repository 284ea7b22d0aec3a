"""Put partitions, file systems, LVM and foreign OSDs on the disk of a lab's host."""

import base64
import re
import struct
from pathlib import Path

from meshctl.services.disks.label import crc32c
from tests.lab.conftest import ROOT, Lab
from tests.lab.steps import NODES

THEIRS = "3f6f9e0a-1b7c-4a54-9a3a-0d5e2c1b7a11"
WIPE = tuple(word for node in NODES for word in ("--wipe", f"{node}:/dev/sdb"))

# What a host's shell does to its disk, and what preflight then says is on it.
SCRIPTS = {
    "partitions": (
        "sgdisk --new 1:0:+1G $d && partx --add $d",
        r"part /dev/loop\d+p1; signatures: gpt, PMBR",
    ),
    "ext4": ("mkfs.ext4 -q $d", "signatures: ext4"),
    "xfs": ("mkfs.xfs -q $d", "signatures: xfs"),
    "swap": ("mkswap $d", "signatures: swap"),
    "a physical volume": ("pvcreate --quiet $d", "signatures: LVM2_member"),
    "a volume group": ("pvcreate --quiet $d && vgcreate --quiet pictures $d", "LVM volume group pictures;"),
    "a mounted file system": ("mkfs.ext4 -q $d && mount $d /mnt", "mounted on /mnt; signatures: ext4"),
    "the system": ("mkfs.ext4 -q $d && mount $d /boot", "this host's operating system; mounted on /boot"),
    "random data": ("head -c 1M /dev/urandom | tr '\\0' x >$d", "data in an unknown format"),
}
CLEAN = (
    "umount -q /mnt /boot; pkill -x sleep; partx --delete --nr 1:128 $d; wipefs --all --force --quiet $d;"
    " dd if=/dev/zero of=$d bs=1M count=10 conv=fsync status=none; rm -rf /etc/lvm/archive /etc/lvm/backup"
)


def label(*, fsid: str | None, damaged: bool = False) -> bytes:
    """A BlueStore label as the capture of a real one has it; without fsid the OSD was never finished."""
    text = Path(ROOT, "tests/roles/preflight/data/own-osd.txt").read_text()
    found = re.search(r"^@@ head /dev/sdb\n(\S+)", text, re.MULTILINE)
    assert found
    head = base64.b64decode(found[1])
    end = 66 + int(struct.unpack_from("<I", head, 62)[0])
    body = bytearray(head[:end])
    if fsid is None:
        body = body.replace(b"ceph_fsid", b"some_fsid")
    checksum = crc32c(bytes(body)) ^ int(damaged)
    return (bytes(body) + struct.pack("<I", checksum)).ljust(4096, b"\0")


def raid() -> bytes:
    """The first 8 KiB of a member of an array: a superblock of version 1.2 (linux/raid/md_p.h)."""
    block = bytearray(4096)
    struct.pack_into("<IIII16s32s", block, 0, 0xA92B4EFC, 1, 0, 0, b"meshctl-md-array", b"host:0")
    struct.pack_into("<IIQII", block, 72, 1, 0, 16000000, 0, 2)  # level, layout, size, chunk, disks
    struct.pack_into("<QQQ", block, 128, 2048, 16000000, 8)  # data's offset and size, this block's place
    total = sum(struct.unpack("<64I", block[:256]))
    struct.pack_into("<I", block, 216, (total & 0xFFFFFFFF) + (total >> 32) & 0xFFFFFFFF)
    return bytes(4096) + bytes(block)


BYTES = {
    "another cluster's OSD": (label(fsid=THEIRS), f"an OSD of the Ceph cluster {THEIRS}"),
    "an OSD never finished": (label(fsid=None), r"an OSD that was only partly created \("),
    "a damaged label": (label(fsid=THEIRS, damaged=True), f"a damaged label of an OSD of the Ceph cluster {THEIRS}"),
    "a member of an array": (raid(), "signatures: linux_raid_member"),
}


def put(lab: Lab, node: str, kind: str) -> str:
    """Let there be this on the host's disk; what preflight should say."""
    if kind in BYTES:
        content, said = BYTES[kind]
        text = base64.b64encode(content).decode()
        script = f"echo {text} | base64 -d | dd of=/dev/sdb conv=notrunc,fsync status=none"
    else:
        script, said = SCRIPTS[kind]
    lab.ssh(node, f"d=/dev/sdb; {{ {CLEAN}; }} >/dev/null 2>&1; {{ {script}; }} && touch /tmp/reference")
    return said
