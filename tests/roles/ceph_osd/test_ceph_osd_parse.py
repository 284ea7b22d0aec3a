"""Parsers and decisions of the ceph_osd role."""

from pathlib import Path

import pytest

from meshctl.agent.instances.capacity import osd_memory_target
from meshctl.errors import HostError, RefusedError
from meshctl.roles.ceph_osd import disks, parse
from meshctl.services import memory
from meshctl.services.ceph.osdmap import Osd, osds_by_uuid
from meshctl.services.disks import DiskFacts
from meshctl.services.disks.facts import disks as disks_of
from tests.fakes.ceph import FSID, UUID
from tests.fakes.disk_facts import FINISHED, label, told, volume

DATA = Path(__file__).parent / "data"


def read(name: str) -> str:
    return (DATA / name).read_text()


def test_osds_of_a_real_cluster() -> None:
    osds = osds_by_uuid(read("osd_dump.json"))
    assert sorted(osd.id for osd in osds.values()) == [1, 2, 3]
    assert all(osd.up and osd.in_ and not osd.new for osd in osds.values())
    assert parse.fsid(read("osd_dump.json")) == FSID


def test_device_classes_and_memory_targets_of_a_real_cluster() -> None:
    assert parse.places(read("osd_tree.json")).classes == {1: "hdd", 2: "hdd", 3: "hdd"}
    assert parse.memory_targets(read("config_dump.json")) == dict.fromkeys(("node1", "node2", "node3"), "4966055936")


@pytest.mark.parametrize(
    ("total", "osds", "target"),
    [
        (24684084 * 1024, 1, 4966055936),
        (24684084 * 1024, 2, 2415919104),
        (24680000 * 1024, 2, 2415919104),
        (4 << 30, 1, 939524096),
        (4 << 30, 12, 939524096),
        (16 << 30, 2, 2 << 30),
        (64 << 30, 8, 2 << 30),
        (16 << 30, 4, 939524096),
    ],
)
def test_memory_target_is_a_fifth_in_steps_and_what_ceph_advises_where_there_is_room(
    total: int, osds: int, target: int
) -> None:
    assert osd_memory_target(total, osds) == target


def test_memory_of_a_host() -> None:
    assert memory.total(read("meminfo")) > 2**30
    with pytest.raises(ValueError, match="MemTotal"):
        memory.total("")


KNOWN = parse.ClusterOsds(FSID, {UUID.format(3): Osd(3, up=True, in_=True, new=False)})


def disk(head=bytes(4096), **more) -> DiskFacts:
    return disks_of(told("/dev/sdb", head, model="Samsung", **more))["/dev/sdb"]


def raw(uuid, fsid, **said) -> DiskFacts:
    return disk(label(UUID.format(uuid), ceph_fsid=fsid, **said))


@pytest.mark.parametrize(
    ("found", "said", "advice"),
    [
        (disk(signatures=["ext4"]), "is not empty: signatures: ext4", "--wipe node1:/dev/sdb to erase the disk"),
        (raw(3, "other", **FINISHED), "another Ceph cluster: an OSD of the Ceph cluster other", "--wipe node1:"),
        (
            raw(9, FSID, whoami="9", **FINISHED),
            "removed from this cluster: osd.9, f4657645",
            "--wipe node1:/dev/sdb to erase the disk",
        ),
        (
            raw(3, FSID),
            "is damaged: osd.3 has run on this disk",
            "`ceph osd safe-to-destroy 3` succeeds, run ceph osd purge 3",
        ),
        (disk(mountpoints=["/srv"]), "is not empty: mounted on /srv", "umount /srv"),
        (
            disk(signatures=["LVM2_member"], volumes=volume(UUID.format(9), FSID)),
            " osd.0, f4657645",
            "ceph-volume lvm zap --destroy",
        ),
    ],
)
def test_foreign_contents_are_refused_by_name(found, said, advice):
    with pytest.raises(RefusedError) as caught:
        disks.check_disk("node1", found, KNOWN)
    assert said in caught.value.message
    assert "Samsung" in caught.value.message
    assert advice in caught.value.advice


def test_no_osd_is_made_on_a_disk_that_can_not_be_read():
    with pytest.raises(HostError, match="can't be used: its first bytes can't be read") as caught:
        disks.check_disk("node1", disk(None), KNOWN)
    assert "replace it with an empty disk" in caught.value.advice
