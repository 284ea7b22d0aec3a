"""No command takes an archive whose backup was cut off for a complete one."""

import gzip
import io
import json
import tarfile

import pytest

from meshctl.backup.archives import series
from meshctl.backup.archives.archive import Archive, Contents
from meshctl.backup.archives.extract import Extraction
from meshctl.backup.envelope import DamagedError, Envelope
from meshctl.backup.incus import catalog
from meshctl.backup.incus.restore_plan import plan_restore
from meshctl.backup.operations.restore import RestoreBackup, open_archive
from meshctl.cli.converge import exit_code
from meshctl.cli.main import run
from meshctl.contract.backup import Lost, piece
from meshctl.errors import UsageError
from meshctl.host.fake import FakeHost
from tests.clusters import cluster_of
from tests.fakes.repository import new_key
from tests.roles import golden
from tests.unit.cli.schemas import check
from tests.unit.operations.sessions import session

TRIANGLE = golden.topology("triangle")
BODY = {"type": "container", "config": {}, "expanded_devices": {}, "profiles": [], "devices": {}}
WEB, DB = (catalog.Item("instance", "default", "instances", name, BODY) for name in ("web", "db"))


def export(*names):
    stream = io.BytesIO()
    with tarfile.open(fileobj=stream, mode="w") as tar:
        tar.addfile(tarfile.TarInfo("backup/container/rootfs/f"))
        for name in names:
            (info := tarfile.TarInfo(f"backup/{name}")).size = len(name)
            tar.addfile(info, io.BytesIO(name.encode()))
    return gzip.compress(stream.getvalue())


@pytest.fixture
def envelope(tmp_path):
    return Envelope(new_key(tmp_path / "key"))


@pytest.fixture
async def archives(tmp_path, envelope):
    """Write a complete archive, then two that lack web. The last has no mark, like those of earlier releases."""
    paths = []
    for day, items in enumerate(([WEB, DB], [DB], [DB]), 1):
        entry = series.Entry("triangle", f"2027010{day}T020000Z", volumes=True)
        paths.append(tmp_path / entry.name)
        async with Archive(paths[-1], envelope) as archive:
            await archive.add(piece(catalog.FILE, catalog.encode([WEB, DB])))
            for item in items:
                await archive.add(piece(f"{item.export}/000000.part.gz", export()))
                await archive.add(piece(f"{item.export}/stream.json", b'{"base": ""}'))
            missing = () if WEB in items else ("node1: the connection was lost",)
            await archive.finish(Contents("triangle", "", "", tuple(archive.members), missing, entry.stamp))
    series.mark_incomplete(paths[1])
    return paths


@pytest.fixture
def meshctl(tmp_path, capsys):
    def invoke(command, *arguments):
        code = run([command, str(TRIANGLE.source), *map(str, arguments), f"--age-identity={tmp_path}/key"])
        return code, *capsys.readouterr()

    return invoke


def test_verify_fails_and_names_the_last_complete_archive(meshctl, archives):
    code, out, err = meshctl("backup", "--verify", archives[2])
    assert (code, "is INCOMPLETE" in out, archives[0].name in err) == (4, True, True)
    code, out, _ = meshctl("backup", "--verify", archives[2], "-ojson")
    assert (code, check(out, "meshctl/backup-verify/1")["ok"]) == (4, False)
    assert meshctl("backup", "--verify", archives[0])[0] == 0


def test_extract_gives_the_real_reason_and_its_advice_works(meshctl, archives, tmp_path):
    code, _, err = meshctl("extract", archives[2], "web", "/f", "--out", tmp_path / "f")
    assert (code, "only the configuration" in err, archives[0].name in err) == (4, False, True)
    assert meshctl("extract", archives[0], "web", "/f", "--out", tmp_path / "f")[0] == 0


def test_extract_copies_what_the_archive_has_and_warns(meshctl, archives, tmp_path):
    code, _, err = meshctl("extract", archives[2], "db", "/f", "--out", tmp_path / "f")
    assert (code, "is incomplete" in err, (tmp_path / "f").exists()) == (0, True, True)


@pytest.mark.parametrize(("only", "without_data"), [([], ["instance web"]), (["web"], ["instance web"]), (["db"], [])])
async def test_the_plan_of_a_restore_lists_the_objects_without_data(archives, envelope, only, without_data):
    cluster = cluster_of(TRIANGLE, [FakeHost("node1").on("*", json.dumps([]))])
    lost = await plan_restore(cluster, [open_archive(archives[2], envelope)[1]], only)
    assert lost.without_data == without_data


@pytest.mark.parametrize(
    ("incomplete", "only", "without_data", "code"),
    [(True, [], [], 4), (True, ["web"], ["instance web"], 4), (True, ["db"], [], 0), (False, [], ["instance web"], 0)],
)
async def test_a_restore_saves_what_it_can_and_fails_if_data_is_missing(incomplete, only, without_data, code):
    restored = []

    async def restore(_cluster):
        restored.append("db")

    class Planned(RestoreBackup):
        async def survey(self, _cluster, _note):
            return {"incus": Lost(["instance db"], restore, ["a difference"], without_data)}

    operation = Planned([], only, DamagedError("it is incomplete") if incomplete else None)
    report = await operation.run(session(cluster_of(TRIANGLE, [FakeHost("node1")])))
    assert (exit_code(report), restored) == (code, ["db"])
    assert operation.differences == ([] if only else ["a difference"])


async def test_extract_follows_the_mounts_of_an_instance(tmp_path, envelope):
    sources = {"/srv": "db_data", "/srv/deep/": "db_data/sub", "/mnt": "lost"}
    devices = {one: {"type": "disk", "pool": "remote", "source": one, "path": path} for path, one in sources.items()}
    db = catalog.Item("instance", "default", "instances", "db", BODY | {"expanded_devices": devices})
    body = {"type": "custom", "content_type": "filesystem"}
    volume = catalog.Item("volume", "default", "storage-pools/remote/volumes/custom", "db_data", body)
    async with Archive(file := tmp_path / "archive", envelope) as archive:
        await archive.add(piece(catalog.FILE, catalog.encode([db, volume])))
        for item, names in ((db, ["container/rootfs/srv2"]), (volume, ["volume/f", "volume/sub/f"])):
            await archive.add(piece(f"{item.export}/000000.part.gz", export(*names)))
            await archive.add(piece(f"{item.export}/stream.json", b'{"base": ""}'))
        await archive.finish(Contents("triangle", "", "", tuple(archive.members), (), "20270101T020000Z"))
    extraction = Extraction([file], [open_archive(file, envelope)[1]], envelope, tmp_path)
    for path, name in (("/srv/f", "volume/f"), ("/srv/deep/f", "volume/sub/f"), ("/srv2", "container/rootfs/srv2")):
        extraction.extract("db", path, out := io.BytesIO())
        assert out.getvalue() == name.encode()
    with pytest.raises(UsageError, match="is on lost, which is not a volume with data"):
        extraction.extract("db", "/mnt/f", io.BytesIO())
