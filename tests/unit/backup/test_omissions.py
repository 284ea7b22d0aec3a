"""Data that a backup lacks makes it incomplete, unless the owner has excluded it."""

import json
from dataclasses import dataclass, field, replace

import pytest

from meshctl.agent import database
from meshctl.backup.archives import series
from meshctl.backup.envelope import Envelope
from meshctl.backup.operations.to_archive import BackupCluster
from meshctl.backup.selection import Selection
from meshctl.engine.discovery import roles_of
from meshctl.host.base import Result
from meshctl.operations.operation import Session
from meshctl.roles.timers.archive_space import note_needed_space
from meshctl.services.ceph import ASK, CONF
from meshctl.topology import load
from meshctl.topology.timers import BackupTimer, Retention
from tests.clusters import cluster_of
from tests.fakes import repository_cluster
from tests.fakes.repository import new_key
from tests.roles import golden

GIB = 1 << 30
CONTAINER, CUSTOM = 0, 2
TRIANGLE = golden.topology("triangle")
POOLS = {
    "local": ("dir", {}),
    "remote": ("ceph", {"ceph.cluster_name": "ceph", "ceph.osd.pool_name": "incus"}),
    "shared": ("cephfs", {"cephfs.cluster_name": "ceph"}),
    "far": ("cephfs", {"cephfs.cluster_name": "other"}),
    "san": ("lvmcluster", {}),
}


@dataclass
class Host(repository_cluster.BackupHost):
    """A host with 44 GiB of free space, to whose Incus and Ceph a test adds data."""

    volumes: list = field(default_factory=list)
    ceph_pools: dict = field(default_factory=lambda: {"incus": 0})

    def __post_init__(self):
        super().__post_init__()
        self.on("*/1.0/projects?*", json.dumps([{"name": "default", "config": {}}]))
        self.on("stat -f *", f"{44 << 18} {64 << 18} 4096\n").on("du *", f"{8 * GIB}\t.\n")
        self.with_pools()

    def with_pools(self, *users_of_local):
        common = {"status": "Created", "locations": []}
        pools = [
            {"name": name, "driver": driver, "config": config, "used_by": users_of_local if name == "local" else ()}
            for name, (driver, config) in POOLS.items()
        ]
        self.on("*/1.0/storage-pools?recursion*", json.dumps([pool | common for pool in pools]))

    def with_volume(self, pool, name, kind=CUSTOM, snapshots=0):
        self.volumes.append([pool, POOLS[pool][0], self.name, kind, "default", name, snapshots, "10GiB"])

    def with_container(self, pool, snapshots=0, **disks):
        devices = {
            name: {"type": "disk", **disk} for name, disk in {"root": {"path": "/", "pool": pool}, **disks}.items()
        }
        body = {"name": "web", "type": "container", "status": "Stopped", "location": self.name, "config": {}}
        self.on("*/1.0/instances?recursion*", json.dumps([body | {"expanded_devices": devices}]))
        self.with_volume(pool, "web", CONTAINER, snapshots)

    async def safeguard(self, argv, **options):
        return await super().safeguard(argv, **options) if argv[0] == ASK else None

    async def query(self, argv, **options):
        if argv[-1] == "/internal/sql" and json.loads(argv[-2])["query"].split() == database.VOLUME_SIZES.split():
            return Result(tuple(argv), 0, json.dumps({"Results": [{"rows": self.volumes}]}), "")
        if '"df"' in " ".join(argv):
            pools = [{"name": name, "stats": {"stored": used}} for name, used in self.ceph_pools.items()]
            answer = {"status": 0, "output": json.dumps({"pools": pools}), "error": ""}
            return Result(tuple(argv), 0, json.dumps([answer]), "")
        return await super().query(argv, **options)


def export_without_room(host):
    host.with_container("local", snapshots=4)


def image_without_files(host):
    host.on("*/1.0/images?recursion*", json.dumps([{"fingerprint": "abc", "size": 5, "created_at": "then"}]))


def instance_on_outside_pool(host):
    host.with_container("san")


def volume_on_other_cephfs(host):
    host.with_volume("far", "docs")


def snapshots_on_cephfs(host):
    host.with_volume("shared", "docs", snapshots=1)


def local_bucket(host):
    host.with_pools("/1.0/storage-pools/local/buckets/photos?target=node1")


def host_directory(host):
    host.with_container("shared", data={"source": "/srv/data", "path": "/data"})


def other_ceph_pool(host):
    host.ceph_pools["mine"] = 5


def other_rbd_image(host):
    host.on("rbd ls incus", "container_web\nmine\n").on("rbd info *", '{"size": 5}')


CASES = [
    (export_without_room, "local", "the export of the instance web needs up to 40 GiB"),
    (image_without_files, "images", "no reachable host has the files of the image abc"),
    (instance_on_outside_pool, "unmanaged", "the data of web on the pool san"),
    (volume_on_other_cephfs, "unmanaged", "the data of docs on the pool far"),
    (snapshots_on_cephfs, "history", "the snapshots of docs on the pool shared"),
    (local_bucket, "unmanaged", "the bucket photos on the pool local"),
    (host_directory, "unmanaged", "the host's /srv/data in the instance web"),
    (other_ceph_pool, "unmanaged", "Ceph's pool mine"),
    (other_rbd_image, "unmanaged", "the RBD image incus/mine"),
]


async def write_archive(directory, host, *without, topology=TRIANGLE, role="incus", day=1):
    entry = series.Entry("triangle", f"202701{day:02}T020000Z", volumes=True)
    backup = BackupCluster(directory / entry.name, Envelope(new_key(directory / "key")), volumes=entry, without=without)
    cluster = cluster_of(replace(topology, nodes=topology.nodes[:1]), [host])
    report = await backup.run(Session(cluster, [one for one in roles_of(topology) if one.name == role], [].append))
    assert report.ok == (not backup.contents.missing)
    return backup.contents


@pytest.mark.parametrize(("add_data", "kind", "message"), CASES)
async def test_an_archive_that_lacks_data_displaces_none_until_the_data_is_excluded(tmp_path, add_data, kind, message):
    assert (await write_archive(tmp_path, Host())).missing == ()
    add_data(host := Host())
    (missing,) = (await write_archive(tmp_path, host, day=2)).missing
    assert message in missing
    assert series.surplus(tmp_path, "triangle", 1) == []
    assert (await write_archive(tmp_path, host, kind, day=3)).missing == ()


@pytest.mark.parametrize(("kind", "is_replaced"), [("history", True), ("unmanaged", True), ("local", False)])
async def test_only_data_that_an_archive_can_hold_keeps_it_from_being_replaced(tmp_path, kind, is_replaced):
    await write_archive(tmp_path, Host())
    await write_archive(tmp_path, Host(), kind, day=2)
    assert bool(series.surplus(tmp_path, "triangle", 1)) == is_replaced


@pytest.mark.parametrize(
    "disk", [{"source": "/mnt/meshctl/nas/films"}, {"source": "/srv", "readonly": "true"}, {"source": "agent:config"}]
)
async def test_a_disk_without_data_of_the_cluster_is_not_missed(tmp_path, disk):
    (host := Host()).with_container("shared", data=disk)
    contents = await write_archive(tmp_path, host)
    assert (contents.missing, contents.left_out) == ((), ())


@pytest.fixture
def with_files_and_objects(tmp_path):
    (tmp_path / "my.yaml").write_text(TRIANGLE.source.read_text() + "ceph: {filesystems: {docs: {}}, gateway: {}}\n")
    return load(tmp_path / "my.yaml")


@pytest.mark.parametrize(("role", "package"), [("ceph_fs", "ceph-fuse"), ("ceph_gateway", "python3-boto3")])
async def test_a_missing_package_makes_an_archive_incomplete(tmp_path, with_files_and_objects, role, package):
    host = Host().on("dpkg-query *", "not-installed")
    (missing,) = (await write_archive(tmp_path, host, topology=with_files_and_objects, role=role)).missing
    assert package in missing


@pytest.mark.parametrize(("name", "versions", "kind"), [("photos", 5, "history"), ("shop/photos", 0, "unmanaged")])
async def test_objects_that_cannot_be_saved_make_an_archive_incomplete(
    tmp_path, with_files_and_objects, *, name, versions, kind
):
    host = Host().on("python3 * describe", json.dumps({"buckets": {name: {"size": 5, "versions": versions}}}))
    place = {"topology": with_files_and_objects, "role": "ceph_gateway"}
    (missing,) = (await write_archive(tmp_path, host, **place)).missing
    contents = await write_archive(tmp_path, host, kind, day=2, **place)
    assert (contents.missing, [line in missing for line in contents.left_out]) == ((), [True])


@pytest.mark.needs("restic", "rclone")
@pytest.mark.parametrize(("add_data", "kind", "message"), CASES[:3])
def test_a_repository_deletes_nothing_after_a_backup_that_lacks_data(repository, add_data, kind, message):
    repository.backup("20260101T020000Z").record()
    repository.add_empty_spare_store()
    before = set(repository.directory.glob("snapshots/*"))
    add_data(host := Host())
    with repository_cluster.rest_server(repository.home) as location:
        cluster = repository_cluster.BackupCluster(location, repository.seal, host)
        report = cluster.back_up(keep=Retention(last=1))
        (problem,) = (problem.what for result in report.results for problem in result.problems)
        assert (message in problem, before <= set(repository.directory.glob("snapshots/*"))) == (True, True)
        if kind == "local":  # `backup-outdated` watches the guests in this state.
            assert json.loads(next(text for text in host.store.values() if "never_saved" in text))["guests"].keys() == {
                "web"
            }
        assert cluster.back_up(keep=Retention(last=1), selection=Selection(without=[kind])).ok
    assert not before & set(repository.directory.glob("snapshots/*"))


@pytest.mark.parametrize(
    ("settings", "archives", "expected"),
    [
        ({}, "/mnt/nas/a/triangle-20270101T020000Z.tar.age\n", "room for 3 such archives (324 GiB)"),
        ({"keep": 2, "without": ["local"]}, "", "room for 2 such archives (200 GiB)"),
        ({}, "/mnt/nas/a/triangle-20270101T020000Z.full.tar.age\n", ""),
        ({"volumes": False}, "", ""),
    ],
)
async def test_the_space_for_scheduled_archives_is_named_until_one_holds_the_guests(settings, archives, expected):
    host, notes = Host(ceph_pools={"incus": 100 * GIB}).on("find /mnt/nas/ *", archives), []
    host.on(f"cat *{CONF}", "[global]\n")
    host.with_volume("remote", "db")
    host.with_volume("local", "cache")
    topology = replace(TRIANGLE, backup=BackupTimer(to="/mnt/nas", **settings))
    await note_needed_space(cluster_of(topology, [host], note=notes.append))
    assert [expected in note for note in notes] == ([True] if expected else [])
