"""What `destroy` empties: disks with OSDs of this cluster, and the devices that have their databases."""

from dataclasses import replace

import pytest

from meshctl.host.fake import FakeHost
from meshctl.roles.ceph_osd.purge import ENV_DIRECTORY
from meshctl.roles.ceph_osd.removal import holdings, remove
from meshctl.services.disks import uuid_mark
from meshctl.topology import Disk
from tests.clusters import cluster_of
from tests.fakes.ceph import FSID, UUID
from tests.fakes.disk_facts import FINISHED, label, marked, told, volume
from tests.roles import golden

MESH = golden.topology("triangle")
DB = "/dev/nvme0n1p3"
NODE = replace(MESH.nodes[0], disks=(Disk(path="/dev/sdb", db=DB),))
OURS, OTHER = UUID.format(0), UUID.format(7)
RAW = label(OURS, ceph_fsid=FSID, **FINISHED)
LVM = ["LVM2_member"]
MARKED = marked(0, uuid_mark(FSID, "node1", "/dev/sdb"))


def host(disk: str, database: str, started: str = "") -> FakeHost:
    made = FakeHost("node1").on("*").on("grep -E *", f"fsid = {FSID}\n").on(f"sh -c *{ENV_DIRECTORY}*", started)
    return made.on("sh -s -- /dev/sdb", disk).on(f"sh -s -- {DB}", database)


async def emptied(there: FakeHost) -> list[str]:
    """The devices in their order, or the volumes on them."""
    cluster = cluster_of(MESH, [there])
    named = [line for line in await holdings(NODE, there, cluster) if line.endswith("the database of an OSD")]
    await remove(NODE, there, cluster)
    found = []
    for line in there.ran:
        if " wipe /dev/" in line:
            found.append(line.rsplit(" ", 2)[1])
        if "lvm zap" in line:
            found.append(line.partition("--destroy ")[2])
    assert len(named) == len([one for one in found if one != "/dev/sdb"])
    return found


@pytest.mark.parametrize(
    ("disk", "database", "gone"),
    [
        (told("/dev/sdb", RAW), told(DB, label(OURS, kind="bluefs db"), type="part"), [DB, "/dev/sdb"]),
        (told("/dev/sdb", RAW), told(DB, label(OTHER, kind="bluefs db"), type="part"), ["/dev/sdb"]),
        (told("/dev/sdb", RAW), told(DB, signatures=["ext4"], type="part"), ["/dev/sdb"]),
        (told("/dev/sdb", RAW), told(DB, type="part"), ["/dev/sdb"]),
        (
            told("/dev/sdb", signatures=LVM, volumes=volume(OURS, FSID)),
            told(DB, signatures=LVM, volumes=volume(OURS, FSID, kind="db"), type="part"),
            [f"ceph-1/osd-db-{OURS}", "/dev/sdb"],
        ),
        (  # Of a device that OSDs of other disks have their databases on, too.
            told("/dev/sdb", RAW),
            told(DB, signatures=LVM, volumes=volume(OURS, FSID, kind="db") + volume(OTHER, FSID, kind="db")),
            [f"ceph-1/osd-db-{OURS}", "/dev/sdb"],
        ),
        (  # An interrupted bootstrap has not tagged the volumes.
            told("/dev/sdb", signatures=LVM, volumes=f"  ceph-{MARKED}|osd-block-{MARKED}||1\n"),
            told(DB, signatures=LVM, volumes=f"  ceph-{MARKED}|osd-db-{MARKED}||1\n", type="part"),
            [f"ceph-{MARKED}/osd-db-{MARKED}", "/dev/sdb"],
        ),
        (told("/dev/sdb", signatures=LVM, volumes=f"  ceph-{OTHER}|osd-block-{OTHER}||1\n"), told(DB), []),
        (told("/dev/sdb", signatures=["ext4"]), told(DB, label(OURS, kind="bluefs db"), type="part"), []),
    ],
)
async def test_databases_go_with_their_osds(disk: str, database: str, gone: list[str]) -> None:
    assert await emptied(host(disk, database)) == gone


async def test_the_database_of_an_osd_whose_disk_has_failed() -> None:
    there = host(
        "\n@@ disk /dev/sdb\n/dev/sdb\nmissing\n",
        told(DB, label(OURS, kind="bluefs db"), type="part"),
        f"raw 0 {OURS}\n",
    )
    assert await emptied(there) == [DB]


async def test_a_partition_is_emptied_and_not_removed() -> None:
    """As ceph-volume would, were it told to destroy what is on it."""
    disk = told("/dev/sdb", signatures=LVM, volumes=volume(OURS, FSID), type="part")
    there = host(disk, told(DB))
    await remove(NODE, there, cluster_of(MESH, [there]))
    (zap,) = [line for line in there.ran if "zap" in line]
    assert zap.endswith(f"ceph-volume lvm zap --destroy ceph-1/osd-block-{OURS}")
