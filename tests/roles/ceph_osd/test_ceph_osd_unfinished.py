"""A bootstrap resumes after `ceph-volume lvm prepare` was interrupted, and removes only what that command has left."""

import fcntl
import os
import subprocess
import sys
import time
from dataclasses import replace
from pathlib import Path
from uuid import UUID

import pytest

from meshctl.errors import RefusedError
from meshctl.roles.ceph_osd import scripts, volume_wrapper
from meshctl.roles.ceph_osd.role import CephOsdRole
from meshctl.roles.ceph_osd.unfinished import abandoned_osds
from meshctl.services.ceph.osdmap import Osd
from meshctl.services.disks import has_mark, uuid_mark
from meshctl.topology import Disk
from tests.clusters import cluster_of
from tests.fakes.ceph import FSID, World, changes
from tests.fakes.disk_facts import marked, volume
from tests.fakes.disk_host import DiskHost
from tests.roles.applying import apply_role
from tests.roles.ceph_osd.osd_hosts import with_disks

MARK = uuid_mark(FSID, "node2", "/dev/sdb")
OSD, GROUP, DB_GROUP, DB_VOLUME = (marked(number, MARK) for number in range(4))

STEPS = {
    "only the ID": None,
    "the volume group": f"  ceph-{GROUP}|||1\n",
    "the logical volume": f"  ceph-{GROUP}|osd-block-{OSD}||1\n",
    "the first tags": f"  ceph-{GROUP}|osd-block-{OSD}|ceph.block_device=/dev/x,ceph.type=block|1\n",
    "all tags": volume(OSD, FSID, 5).replace("ceph-1", f"ceph-{GROUP}"),
}
DB_STEPS = {
    "the volume group": f"  ceph-{DB_GROUP}|||1\n",
    "the logical volume": f"  ceph-{DB_GROUP}|osd-db-{DB_VOLUME}||1\n",
    "all tags": volume(OSD, FSID, 5, kind="db").replace("ceph-1", f"ceph-{DB_GROUP}"),
}


@pytest.fixture
def hosts():
    world = World()
    return [DiskHost(name=f"node{n}", world=world, lvm=True).on("grep -E *", f"fsid = {FSID}\n") for n in (1, 2, 3)]


def register(world, uuid=OSD, number=5):
    """Do what `ceph osd new` does."""
    world.osds[uuid] = world.osds.pop(world.add_osd(number, up=False, new=True))


def interrupt(host, step):
    register(host.world)
    if STEPS[step]:
        host.volumes["/dev/sdb"] = STEPS[step]


def purged(world):
    return [command["id"] for command in world.told if command["prefix"] == "osd purge-new"]


async def bootstrap(hosts, **options):
    """Run the role on all hosts, with these options for the disk of node2, and return the gate's problems."""
    cluster = cluster_of(with_disks("node2", Disk(path="/dev/sdb", **options)), hosts)
    role = await apply_role(CephOsdRole, cluster)
    return await role.verify(cluster)


@pytest.mark.parametrize("step", STEPS)
async def test_the_osd_is_created_again_and_its_first_id_is_released(hosts, step):
    interrupt(hosts[1], step)
    assert await bootstrap(hosts) == []
    assert hosts[1].volumes == {}
    assert purged(hosts[1].world) == [5]
    assert sorted(osd["osd"] for osd in hosts[1].world.osds.values()) == [0, 1, 2]


@pytest.mark.parametrize("db_step", DB_STEPS)
@pytest.mark.parametrize("step", ["the first tags", "only the ID"])  # The latter also remains of a cleanup.
async def test_the_database_device_is_erased_too(hosts, step, db_step):
    interrupt(hosts[1], step)
    hosts[1].volumes["/dev/sdc"] = DB_STEPS[db_step]
    assert await bootstrap(hosts, db="/dev/sdc") == []
    assert hosts[1].volumes == {}


async def test_a_database_device_with_the_owners_volume_is_kept(hosts):
    interrupt(hosts[1], "the first tags")
    hosts[1].volumes["/dev/sdc"] = DB_STEPS["the logical volume"] + f"  ceph-{DB_GROUP}|mail||1\n"
    with pytest.raises(RefusedError, match="the database device of /dev/sdb, is not empty"):
        await bootstrap(hosts, db="/dev/sdc")
    assert "/dev/sdc" in hosts[1].volumes


async def test_all_ids_of_a_disk_with_several_osds_are_released(hosts):
    interrupt(hosts[1], "all tags")
    second = marked(9, MARK)
    register(hosts[1].world, second, 6)
    hosts[1].volumes["/dev/sdb"] += f"  ceph-{GROUP}|osd-block-{second}||1\n"
    await bootstrap(hosts, osds=2)
    assert purged(hosts[1].world) == [5, 6]


@pytest.mark.parametrize("step", STEPS)
async def test_an_interrupted_replacement_keeps_its_id(hosts, step):
    interrupt(hosts[1], step)
    hosts[1].world.hosts[5] = "node2"  # CRUSH still lists the ID of the replaced OSD.
    assert await bootstrap(hosts) == []
    assert purged(hosts[1].world) == []
    assert hosts[1].labels["/dev/sdb"]["whoami"] == "5"


async def test_the_leftovers_of_another_cluster_are_refused(hosts):
    hosts[1].volumes["/dev/sdb"] = STEPS["the first tags"].replace(FSID[:8], "0" * 8)
    with pytest.raises(RefusedError, match="is not empty: LVM volume group ceph-") as caught:
        await bootstrap(hosts)
    assert "vgremove ceph-" in caught.value.advice
    assert changes(hosts) == []


NEW = Osd(5, up=False, in_=True, new=True)
UNMARKED, OF_OTHER_DISK = marked(0, "0" * 15), marked(0, uuid_mark(FSID, "node3", "/dev/sdb"))


@pytest.mark.parametrize(
    ("uuid", "osd", "found_on", "abandoned"),
    [
        (OSD, NEW, {}, True),
        (UNMARKED, NEW, {UNMARKED: "/dev/sdb"}, True),
        (UNMARKED, NEW, {}, False),  # The operator may have registered it.
        (OF_OTHER_DISK, NEW, {}, False),
        (OSD, NEW, {OSD: "/dev/sdc"}, False),  # The disks have swapped their names.
        (OSD, replace(NEW, new=False), {}, False),
        (OSD, replace(NEW, up=True), {}, False),
    ],
)
def test_which_osds_count_as_abandoned(uuid, osd, found_on, abandoned):
    assert abandoned_osds({uuid: osd}, "/dev/sdb", MARK, found_on) == ({uuid: osd} if abandoned else {})


FAKE_CEPH_VOLUME = {
    "__init__.py": "",
    "common.py": "def rollback_osd(args, osd_id):\n    print('erased')\n",
    "main.py": """import uuid
from ceph_volume.common import rollback_osd
def Volume():
    print(uuid.uuid4(), uuid.uuid4())
    rollback_osd(None, "5")
""",
}


def test_the_wrapper_marks_uuids_and_prevents_the_rollback(tmp_path):
    (tmp_path / "ceph_volume").mkdir()
    for name, source in FAKE_CEPH_VOLUME.items():
        (tmp_path / "ceph_volume" / name).write_text(source)
    environment = {"PYTHONPATH": str(tmp_path), "MESHCTL_UUID_MARK": MARK}
    source = Path(volume_wrapper.__file__).read_text()
    uuids = subprocess.check_output([sys.executable, "-c", source], env=environment, text=True).split()
    assert len(set(uuids)) == 2
    assert all(has_mark(uuid, MARK) and UUID(uuid).version == 4 for uuid in uuids)


@pytest.fixture
def image(tmp_path):
    """Yield a file in place of a disk, and remove its lock file afterwards."""
    path = tmp_path / "disk"
    path.write_bytes(bytes(1 << 20))
    yield path
    lock_file(path).unlink(missing_ok=True)


def lock_file(path):
    return Path("/run/lock/meshctl-osd" + str(path).replace("/", "-"))


@pytest.mark.parametrize("number", [None, 5])
def test_prepare_waits_for_an_earlier_command_and_leaves_any_signature_alone(image, number):
    """The signature of swap space stands in for that of LVM, which only a block device can get."""
    environment = {"PATH": f"{os.environ['PATH']}:/usr/sbin:/sbin"}
    argv = scripts.prepare_if_empty(str(image), ["echo", "prepared"], None)
    assert subprocess.check_output(argv, env=environment) == b"prepared\n"
    with lock_file(image).open() as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        commands = scripts.prepare_if_empty(str(image), ["echo", "prepared"], number), scripts.wait_for_lock(str(image))
        waiting = [subprocess.Popen(command, env=environment, stdout=subprocess.PIPE) for command in commands]
        time.sleep(0.3)
        assert [process.poll() for process in waiting] == [None, None]
        subprocess.run(["mkswap", image], env=environment, check=True, capture_output=True)
    for process in waiting:
        assert process.communicate(timeout=60)[0] == b""
        assert process.returncode == 0
