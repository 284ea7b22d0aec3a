"""Each sign of data or of use protects a disk by itself, and only the databases of the given OSDs are erased."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from meshctl.host.fake import FakeHost
from meshctl.roles.ceph_osd import zapping
from meshctl.roles.ceph_osd.zapping import Databases
from meshctl.services.disks import DiskFacts, Verdict, describe, judge_disk, obstacle, untagged_volumes, uuid_mark
from meshctl.services.disks.facts import Part
from meshctl.services.disks.label import Label
from tests.fakes.disk_facts import marked

FSID = "25ba3556-bf5f-43b4-8b83-afb67ec1f63b"
BLANK = DiskFacts("/dev/sdb", "/dev/sdb", "block", size=1 << 30, readable=True)
GROUP, UUID = f"ceph-{marked(0, uuid_mark(FSID, 'node1', '/dev/sdb'))}", marked(1, uuid_mark(FSID, "node1", "/dev/sdb"))


def leftover(kind, **more):
    """Return a disk with a logical volume that an interrupted ceph-volume has not tagged."""
    lvm = {"signatures": ("LVM2_member",), "volume_groups": (GROUP,), "physical_volumes": 1}
    return replace(BLANK, **lvm, other_volumes=(f"osd-{kind}-{UUID}",), **more)


@pytest.mark.parametrize(
    ("facts", "description"),
    [
        ({"parts": (Part("sdb1", "part"), Part("sdb2", "part", "xfs"))}, "part sdb1, part sdb2 (xfs)"),
        ({"mounts": ("[SWAP]", "/srv")}, "in use as swap, mounted on /srv"),
        ({"mounts": ("/boot",)}, "this host's operating system; mounted on /boot"),
        ({"signatures": ("zfs_member",)}, "signatures: zfs_member"),
        ({"volume_groups": ("photos",)}, "LVM volume group photos"),
        ({"unknown_data": True}, "data in an unknown format (possibly an encrypted disk)"),
    ],
)
def test_one_sign_of_data_makes_a_disk_foreign(facts, description):
    disk = replace(BLANK, **facts)
    assert (judge_disk(disk, FSID), describe(disk)) == (Verdict.FOREIGN, description)


def test_a_path_without_a_disk_is_not_described_as_a_faulty_disk():
    assert describe(DiskFacts("/dev/sdb", "/dev/sdb", "missing")) == "no such file"
    assert describe(DiskFacts("/dev/sdb", "/dev/sdb", "other")) == "something that is not a block device"


def test_the_label_of_a_raw_osd_is_not_described_as_further_data():
    disk = replace(BLANK, osds=(Label("u", FSID),), signatures=("ceph_bluestore",), unknown_data=True)
    assert describe(disk) == f"an OSD of the Ceph cluster {FSID} (u)"


@pytest.mark.parametrize(
    ("facts", "reason", "advice"),
    [
        ({"mounts": ("/",)}, "is the system disk", "a different disk in the topology."),
        ({"mounts": ("[SWAP]", "/srv")}, "is in use", "free it: swapoff /dev/sdb; umount /srv"),
        ({"signatures": ("LVM2_member",), "volume_groups": ("photos",)}, "belongs to LVM", "pvremove /dev/sdb"),
        ({"parts": (Part("sdb1", "part"), Part("md0", "raid1"))}, "is in use", "free it: mdadm --stop md0"),
        ({"users": ("Web Content 77",)}, "is in use by Web Content (process 77)", "lsof /dev/sdb"),
    ],
)
def test_a_disk_that_is_in_use_is_not_wiped(facts, reason, advice):
    found = obstacle(replace(BLANK, **facts))
    assert (found[0], found[1].endswith(advice)) == (reason, True)


@pytest.mark.parametrize(
    "facts", [{"parts": (Part("sdb1", "part", "ext4"),)}, {"signatures": ("LVM2_member",), "volume_groups": ()}]
)
def test_unused_partitions_and_a_physical_volume_without_a_group_may_be_wiped(facts):
    assert obstacle(replace(BLANK, **facts)) is None


def test_a_leftover_is_recognised_beside_an_osd_that_has_data():
    disk = leftover("block", parts=(Part("ceph--1-osd--block--2", "lvm", "ceph_bluestore"),))
    assert untagged_volumes(disk, FSID, "block") == {f"{GROUP}/osd-block-{UUID}": UUID}


def test_only_the_databases_of_these_osds_in_this_cluster_are_erased():
    assert zapping.databases_on(replace(BLANK, osds=(Label("mine", FSID),)), {"mine"}, FSID) is None
    labels = {"vg/a": Label("mine", FSID), "vg/b": Label("mine", "another cluster"), "vg/c": Label("other", FSID)}
    assert zapping.databases_on(replace(BLANK, databases=labels), {"mine"}, FSID).volumes == ("vg/a",)


def test_a_database_device_with_an_osd_has_no_leftovers():
    assert zapping.untagged_databases(leftover("db"), FSID).volumes == (f"{GROUP}/osd-db-{UUID}",)
    assert zapping.untagged_databases(leftover("db", osds=(Label("u", FSID, lvm=True),)), FSID) is None


@pytest.mark.parametrize(
    ("facts", "alone"),
    [({}, True), ({"other_volumes": ("a", "b")}, False), ({"ceph_volumes": ("vg/osd",)}, False)],
)
def test_databases_are_alone_only_on_a_device_without_other_volumes(facts, alone):
    assert Databases(replace(BLANK, **{"other_volumes": ("a",), **facts}), ("vg/a",)).alone is alone


@pytest.mark.parametrize(
    ("disk", "command"),
    [
        (leftover("block"), "ceph-volume lvm zap --destroy /dev/sdb"),
        (leftover("block", partition=True), f"ceph-volume lvm zap --destroy {GROUP}/osd-block-{UUID}"),
        (replace(BLANK, osds=(Label("u", FSID),)), " wipe /dev/sdb "),
    ],
)
async def test_ceph_volume_erases_only_logical_volumes_and_is_never_given_a_partition(disk, command):
    await zapping.zap(host := FakeHost().on("*"), disk, FSID, reason="a test")
    assert [command in line for line in host.ran] == [True]


async def test_no_database_device_is_read_unless_an_osd_is_replaced():
    node = SimpleNamespace(disks=[SimpleNamespace(db="/dev/nvme0n1")])
    await zapping.free_databases(node, host := FakeHost(), [])
    assert host.queried + host.ran == []


async def test_a_replaced_osd_is_stopped_but_not_disabled_before_its_database_is_erased(monkeypatch):
    async def databases(*_arguments):
        return [Databases(BLANK, ("vg/a",))]

    async def stop(host, unit, *, reason, disable):
        host.ran.append(f"{'disable' if disable else 'stop'} {unit}")

    monkeypatch.setattr(zapping, "databases", databases)
    monkeypatch.setattr(zapping, "stop", stop)
    await zapping.free_databases(None, host := FakeHost().on("*"), [SimpleNamespace(uuid="u", osd=3)])
    assert (host.ran[0], host.ran[1].endswith("zap --destroy vg/a")) == ("stop ceph-osd@3.service", True)
