"""What a disk is to a cluster: one table with every kind of disk."""

import base64
import struct
import subprocess
from dataclasses import replace

import pytest

from meshctl.services.ceph.osdmap import Osd
from meshctl.services.disks import Verdict, describe, judge_disk, untagged_volumes, uuid_mark
from meshctl.services.disks.emptying import WIPE
from meshctl.services.disks.facts import DiskFacts, blank_table, disks
from meshctl.services.disks.label import Label, bluestore_label
from meshctl.services.disks.unchanged import guarded
from tests.fakes.ceph import FSID
from tests.fakes.disk_facts import FINISHED, label, marked, told, volume
from tests.roles.stand_ins import PATH_WITH_SBIN, install_stand_ins

THEIRS = "3f6f9e0a-1b7c-4a54-9a3a-0d5e2c1b7a11"
RUNS, NEW, GONE = (f"11111111-2222-4333-8444-{n:012}" for n in range(3))
KNOWN = {RUNS: Osd(3, up=True, in_=True, new=False), NEW: Osd(4, up=False, in_=True, new=True)}

# The UUIDs that ceph-volume generates under meshctl's wrapper, for this cluster and for another one.
GROUP, BEGUN, HAS_RUN, FORGOTTEN = (marked(n, uuid_mark(FSID, "node1", "/dev/sdb")) for n in range(4))
THEIR_GROUP, THEIR_OSD = (marked(n, uuid_mark(THEIRS, "node1", "/dev/sdb")) for n in range(2))
KNOWN |= {BEGUN: Osd(5, up=False, in_=True, new=True), HAS_RUN: Osd(6, up=False, in_=True, new=False)}
FIRST_TAGS = "ceph.block_device=/dev/x,ceph.type=block"

MBR = (bytes(510) + b"\x55\xaa").ljust(4096, b"\0")
PARTITION = (bytes(450) + b"\x83" + bytes(59) + b"\x55\xaa").ljust(4096, b"\0")
GPT = bytes(446) + b"\0\0\2\0\xee\xff\xff\xff\1\0\0\0" + b"\xff" * 4 + bytes(48) + b"\x55\xaaEFI PART" + b"\x01" * 84


def disk(*args, **kwargs) -> DiskFacts:
    return disks(told("/dev/sdb", *args, **kwargs))["/dev/sdb"]


def raw(uuid, fsid=FSID, **said):
    more = {"ceph_fsid": fsid, "whoami": "3"} if fsid else {}
    return disk(label(uuid, **more, **(said or FINISHED)), signatures=["ceph_bluestore"])


def lvm(*volumes, **device):
    return disk(signatures=["LVM2_member"], volumes="".join(volumes), **device)


def group(*names, uuid=GROUP, tags="", physical_volumes=1, **device):
    """Return a disk whose volume group has these logical volumes, or only free space."""
    return lvm(*(f"  ceph-{uuid}|{name}|{tags}|{physical_volumes}\n" for name in names or [""]), **device)


def mapping(name, fstype):
    """Return the entry of lsblk for an active logical volume."""
    return {"name": f"/dev/mapper/ceph--1-{name.replace('-', '--')}", "type": "lvm", "fstype": fstype}


BLOCK = f"osd-block-{BEGUN}"
COMPLETE = volume(NEW, FSID).replace("ceph-1", f"ceph-{GROUP}")

EMPTY, OURS, FOREIGN, OTHER = Verdict.EMPTY, Verdict.OURS, Verdict.FOREIGN, Verdict.OTHER_CLUSTER
UNFINISHED, PURGED, UNUSABLE = Verdict.UNFINISHED, Verdict.PURGED, Verdict.UNUSABLE

# What is on it · what it is before there is a cluster · going by the disk alone · with what the monitors know
TABLE = {
    "zeros": (disk(), EMPTY, EMPTY, EMPTY),
    "never written, and reads as ones": (disk(b"\xff" * 4096), EMPTY, EMPTY, EMPTY),
    "ones and zeros": (disk(b"\xff" * 512 + bytes(3584)), FOREIGN, FOREIGN, FOREIGN),
    "not there": (DiskFacts("/dev/sdb", "/dev/sdb", "missing"), *[Verdict.MISSING] * 3),
    "a file": (DiskFacts("/etc/fstab", "/etc/fstab", "other"), *[Verdict.MISSING] * 3),
    "first sector unreadable": (disk(None), UNUSABLE, UNUSABLE, UNUSABLE),
    "second sector unreadable": (disk(bytes(512)), UNUSABLE, UNUSABLE, UNUSABLE),
    "signatures unreadable": (
        disks(told("/dev/sdb").replace("@@ wipefs /dev/sdb\n", "@@ wipefs /dev/sdb\nfailed"))["/dev/sdb"],
        *[UNUSABLE] * 3,
    ),
    "an OSD, but read-only": (disk(label(RUNS, ceph_fsid=FSID, **FINISHED), ro=True), UNUSABLE, UNUSABLE, UNUSABLE),
    "a guest's partition": (replace(disk(), real="/dev/rbd0p1"), UNUSABLE, UNUSABLE, UNUSABLE),
    "no size": (disk(size=0), UNUSABLE, UNUSABLE, UNUSABLE),
    "an empty MBR": (disk(MBR, signatures=["dos"]), EMPTY, EMPTY, EMPTY),
    "an empty GPT": (disk(GPT.ljust(4096, b"\0"), signatures=["gpt", "PMBR"]), EMPTY, EMPTY, EMPTY),
    "a lost table": (disk(MBR, signatures=["dos"], behind="data"), FOREIGN, FOREIGN, FOREIGN),
    "an MBR with a partition": (disk(PARTITION, signatures=["dos"]), FOREIGN, FOREIGN, FOREIGN),
    "a partition that only the kernel sees": (
        disk(MBR, signatures=["dos"], children=[{"name": "/dev/sdb1", "type": "part"}]),
        *[FOREIGN] * 3,
    ),
    "ext4": (disk(signatures=["ext4"]), FOREIGN, FOREIGN, FOREIGN),
    "ciphertext": (disk(b"x" * 4096), FOREIGN, FOREIGN, FOREIGN),
    "mounted": (disk(mountpoints=["/srv"]), FOREIGN, FOREIGN, FOREIGN),
    "an OSD that runs": (raw(RUNS), OTHER, OURS, OURS),
    "an OSD yet to start": (raw(NEW), OTHER, OURS, OURS),
    "a purged OSD": (raw(GONE), OTHER, OURS, PURGED),
    "another cluster's OSD": (raw(RUNS, THEIRS), OTHER, OTHER, OTHER),
    "another cluster's, not finished": (raw(GONE, THEIRS, mkfs_done="yes"), OTHER, OTHER, OTHER),
    "killed early": (raw(GONE, "", size="1"), FOREIGN, OURS, UNFINISHED),
    "killed late": (raw(NEW, mkfs_done="yes"), OTHER, OURS, UNFINISHED),
    "not finished, though it has run": (raw(RUNS, "", size="1"), FOREIGN, OURS, Verdict.DAMAGED),
    "a damaged label": (disk(label(RUNS, damaged=True, ceph_fsid=FSID, **FINISHED)), FOREIGN, FOREIGN, FOREIGN),
    "a physical volume": (lvm("  ||\n"), FOREIGN, FOREIGN, FOREIGN),
    "LVM without its tools": (lvm(), FOREIGN, FOREIGN, FOREIGN),
    "a volume group": (lvm("  pictures||\n"), FOREIGN, FOREIGN, FOREIGN),
    "an OSD on LVM": (lvm(volume(RUNS, FSID), "  ceph-1||\n"), OTHER, OURS, OURS),
    "an OSD on LVM that never ran": (lvm(volume(NEW, FSID)), OTHER, OURS, UNFINISHED),
    "a purged OSD on LVM": (lvm(volume(GONE, FSID)), OTHER, OURS, PURGED),
    "another cluster's on LVM": (lvm(volume(RUNS, THEIRS)), OTHER, OTHER, OTHER),
    "OSDs of two clusters": (lvm(volume(RUNS, FSID), volume(GONE, THEIRS)), OTHER, OTHER, OTHER),
    "an OSD that runs and one that never ran": (lvm(volume(NEW, FSID), volume(RUNS, FSID)), OTHER, OURS, OURS),
    "an OSD and an owner's volume": (lvm(volume(NEW, FSID), "  ceph-1|pictures|\n"), FOREIGN, FOREIGN, FOREIGN),
    "only an OSD's database": (lvm(volume(RUNS, FSID, kind="db")), FOREIGN, FOREIGN, FOREIGN),
    "an OSD's database without LVM": (disk(label(RUNS, kind="bluefs db")), FOREIGN, FOREIGN, FOREIGN),
    "another cluster's database": (disk(label(GONE, kind="bluefs db")), FOREIGN, FOREIGN, FOREIGN),
    "killed before its tags": (lvm("  ceph-1|osd-block-1|ceph.type=null,ceph.osd_id=null\n"), *[FOREIGN] * 3),
    # What ceph-volume leaves at each step, if meshctl has started it for this cluster.
    "only the volume group": (group(), FOREIGN, OURS, UNFINISHED),
    "a volume without tags": (group(BLOCK, children=[mapping(BLOCK, None)]), FOREIGN, OURS, UNFINISHED),
    "a volume with its first tags": (group(BLOCK, tags=FIRST_TAGS), FOREIGN, OURS, UNFINISHED),
    "a volume whose ID was purged": (group(f"osd-block-{FORGOTTEN}"), FOREIGN, OURS, UNFINISHED),
    "the second of two OSDs": (lvm(COMPLETE, f"  ceph-{GROUP}|{BLOCK}||1\n"), FOREIGN, OURS, UNFINISHED),
    # What only resembles that.
    "another cluster's empty group": (group(uuid=THEIR_GROUP), *[FOREIGN] * 3),
    "another cluster's untagged volume": (group(f"osd-block-{THEIR_OSD}", uuid=THEIR_GROUP), *[FOREIGN] * 3),
    "another cluster's volume in our group": (group(f"osd-block-{THEIR_OSD}"), *[FOREIGN] * 3),
    "another cluster's OSD in our group": (lvm(COMPLETE.replace(FSID, THEIRS)), OTHER, OTHER, OTHER),
    "an unmarked volume with its first tags": (group(f"osd-block-{NEW}", uuid=GONE, tags=FIRST_TAGS), *[FOREIGN] * 3),
    "our volume in another group": (group(BLOCK, uuid=GONE), *[FOREIGN] * 3),
    "the owner's volume in our group": (group(BLOCK, "pictures"), *[FOREIGN] * 3),
    "a snapshot of our volume": (group(BLOCK, f"{BLOCK}-copy"), *[FOREIGN] * 3),
    "our group, extended to another disk": (group(physical_volumes=2), *[FOREIGN] * 3),
    "an untagged volume with contents": (group(BLOCK, children=[mapping(BLOCK, "ceph_bluestore")]), *[FOREIGN] * 3),
    "an untagged volume that is mounted": (group(BLOCK, mountpoints=["/srv"]), *[FOREIGN] * 3),
    "an OSD that has run, without its tags": (group(f"osd-block-{HAS_RUN}"), FOREIGN, OURS, FOREIGN),
    "an untagged database": (group(f"osd-db-{FORGOTTEN}"), *[FOREIGN] * 3),
}


@pytest.mark.parametrize(("found", "before", "alone", "asked"), TABLE.values(), ids=TABLE)
def test_whose_a_disk_is(found, before, alone, asked):
    verdicts = judge_disk(found, None), judge_disk(found, FSID), judge_disk(found, FSID, KNOWN)
    assert verdicts == (before, alone, asked)
    assert (describe(found) == "") is (asked is EMPTY), "what is empty has nothing on it, and the other way round"


def test_a_database_device_is_a_leftover_only_until_its_volume_is_tagged():
    name = f"osd-db-{FORGOTTEN}"
    tags = f"ceph.cluster_fsid={FSID},ceph.osd_fsid={HAS_RUN},ceph.osd_id=6,ceph.type=db"
    assert untagged_volumes(group(), FSID, "db") == {}
    assert untagged_volumes(group(name), FSID, "db") == {f"ceph-{GROUP}/{name}": FORGOTTEN}
    assert untagged_volumes(group(name, tags=tags), FSID, "db") is None
    assert untagged_volumes(group(BLOCK), FSID, "db") is None


@pytest.mark.parametrize("missing", ["cluster_fsid", "osd_fsid", "osd_id", "type"])
def test_a_volume_with_incomplete_tags_is_no_osd(missing):
    assert lvm(volume(RUNS, FSID).replace(f"ceph.{missing}=", "other=")).osds == ()


def test_every_verdict_is_in_the_table():
    assert {verdict for row in TABLE.values() for verdict in row[1:]} == set(Verdict)


@pytest.mark.parametrize(
    ("head", "blank"),
    [
        (MBR, True),
        (GPT, True),
        (GPT.ljust(1024, b"\0") + b"\x28\x73", False),  # a partition
        (MBR[:512] + b"x", False),
        (b"\xeb" + MBR[1:], False),  # a boot loader, or part of anything
        (PARTITION, False),
        (bytes(4096), False),
    ],
)
def test_a_partition_table_without_partitions(head, *, blank):
    assert blank_table(head.ljust(4096, b"\0")) is blank


def test_a_wipe_unlocks_the_disk_before_it_waits_for_udev(tmp_path):
    """The fake udevadm asks for the shared lock that udev needs to handle an event of the disk."""
    image, size = tmp_path / "disk", 16 << 20
    image.write_bytes(b"x" * size)
    programs = {"blockdev": f"echo {size}", "lsblk": "", "udevadm": f"flock --shared --nonblock {image} echo settled"}
    environment = install_stand_ins(tmp_path, programs, PATH_WITH_SBIN)
    facts = DiskFacts(str(image), str(image), "block", head=base64.b64encode(b"x" * 4096).decode())
    assert subprocess.check_output(guarded("wipe", WIPE, facts), env=environment).endswith(b"settled\n")


def test_labels():
    said = {"ceph_fsid": FSID, "whoami": "12", **FINISHED}
    assert bluestore_label(label(RUNS, **said)) == Label(RUNS, FSID, 12)
    assert bluestore_label(label(RUNS, **said).partition(b"ready")[0]) == Label(
        RUNS, FSID, None, finished=False, whole=False
    )
    assert bluestore_label(b"bluestore block device\n" + RUNS.encode()) == Label(RUNS, finished=False, whole=False)
    assert bluestore_label(struct.pack("<I", 6) + b"whoami") is None
