"""Archives that build on each other, and what is restored from them without a host."""

from dataclasses import replace
from pathlib import Path, PosixPath

import pyrage
import pytest

from meshctl.backup.archives import series
from meshctl.backup.archives.archive import Archive, Contents
from meshctl.backup.archives.offsite import RemoteError
from meshctl.backup.envelope import DamagedError, Envelope
from meshctl.backup.operations.restore import bases, open_archive
from meshctl.cli.main import run
from meshctl.contract.backup import piece
from meshctl.secrets import Seal
from meshctl.topology import load
from meshctl.topology.standalone import standalone
from tests.unit.cli.schemas import check

COLO = Path(__file__).parents[2] / "topologies/colo.yaml"


def nightly(folder, nights):
    for night in range(1, nights + 1):
        entry = replace(series.next_entry(folder, "c"), stamp=f"202701{night:02}T020000Z")
        (folder / entry.name).write_text("age-encryption.org/v1\n")
        series.record_exclusions(folder, entry, ())
        yield entry


@pytest.fixture
def envelope(tmp_path):
    identity, file = pyrage.x25519.Identity.generate(), tmp_path / "key"
    file.touch(0o600)
    file.write_text(str(identity))
    return Envelope(Seal((str(identity.to_public()),), file))


@pytest.fixture
async def archives(tmp_path, envelope):
    entries = list(nightly(tmp_path, 3))
    for number, entry in enumerate(entries):
        files = {"topology/a.yaml": standalone(COLO).encode(), "operator/ca.pem": b"CA", "x.gz": bytes([number])}
        async with Archive(tmp_path / entry.name, envelope) as archive:
            for name, content in files.items():
                await archive.add(piece(name, content))
            await archive.finish(Contents("c", "", "", tuple(archive.members), (), entry.stamp, entry.base))
    return [tmp_path / one.name for one in entries]


def test_a_chain_begins_again_when_it_is_long_or_broken(tmp_path):
    made = list(nightly(tmp_path, 10))
    assert [number for number, one in enumerate(made) if not one.base] == [0, 7]
    (tmp_path / made[8].name).unlink()
    assert not series.next_entry(tmp_path, "c").base


@pytest.mark.parametrize(("content", "recorded"), [("xx", False), ("age-encryption.org/v1\ncut", True)])
def test_no_archive_builds_on_a_damaged_one(tmp_path, content, recorded):
    first, second = nightly(tmp_path, 2)
    if recorded:
        series.record_size(tmp_path, first)
    assert series.next_entry(tmp_path, "c").base == second.stamp
    (tmp_path / first.name).write_text(content)
    assert not series.next_entry(tmp_path, "c").base


def test_verify_follows_the_chain(archives, tmp_path, capsys):
    topology = tmp_path / "c.yaml"
    topology.write_text(COLO.with_name("triangle.yaml").read_text().replace("cluster: triangle", "cluster: c"))
    command = ["backup", str(topology), f"--verify={archives[2]}", f"--age-identity={tmp_path}/key"]
    assert run(command) == 0
    archives[0].write_bytes(archives[0].read_bytes()[:-1])
    assert run(command) == 4
    assert f"{archives[0]} is damaged" in capsys.readouterr().err


@pytest.mark.parametrize(("keep", "deleted"), [(1, 7), (3, 7), (4, 0)])
def test_what_another_builds_on_stays(tmp_path, keep, deleted):
    made = list(nightly(tmp_path, 10))
    (tmp_path / "other-c-20200101T000000Z.tar.age").touch()
    assert series.surplus(tmp_path, "c", keep) == [
        tmp_path / name for one in made[:deleted] for name in (one.name, one.exclusion_record)
    ]


@pytest.mark.parametrize("fault", ["incomplete", "truncated", "without its base"])
def test_only_complete_archives_count_for_keep(tmp_path, fault):
    stamps = [f"2027010{day}T020000Z" for day in range(1, 6)]
    archives = [series.Entry("c", stamp, volumes=True) for stamp in stamps]
    if fault == "without its base":
        archives[2] = replace(archives[2], base="20261231T020000Z")
    for entry in archives:
        (tmp_path / entry.name).write_text("age-encryption.org/v1\ndata")
        series.record_size(tmp_path, entry)
        series.record_exclusions(tmp_path, entry, ())
    if fault == "incomplete":
        series.mark_incomplete(tmp_path / archives[2].name)
    elif fault == "truncated":
        (tmp_path / archives[2].name).write_text("age-encryption.org/v1\n")
    assert series.prune(tmp_path, "c", 5) == []
    series.prune(tmp_path, "c", 3)
    assert list(series.entries(tmp_path, "c")) == stamps[1:]
    series.prune(tmp_path, "c", 1)
    assert {file.name for file in tmp_path.iterdir()} == {
        archives[4].name,
        archives[4].size_record,
        archives[4].exclusion_record,
    }


@pytest.mark.parametrize(
    ("written", "retained"),
    [
        ("all all config config", [0, 1, 2, 3]),
        ("all all all config config config", [1, 2, 4, 5]),
        ("config config s3 unrecorded", [2, 3]),
        ("all s3 s3 s3", [0, 2, 3]),
        ("s3 cephfs cephfs s3,cephfs", [0, 1, 2, 3]),
        ("s3,cephfs s3 s3 all", [2, 3]),
        ("unrecorded s3 s3", [0, 1, 2]),
        ("unrecorded unrecorded unrecorded config config", [0, 1, 2, 3, 4]),
        ("all unrecorded truncated all", [0, 1, 2, 3]),
        ("unrecorded truncated all all", [2, 3]),
    ],
)
def test_no_archive_gives_way_to_one_that_may_hold_less(tmp_path, written, retained):
    """A kind of data stands for an archive that excludes it."""
    for number, word in enumerate(written.split()):
        entry = series.Entry("c", f"20270101T02000{number}Z", volumes=word != "config")
        (tmp_path / entry.name).write_text("age-encryption.org/v1\n")
        if word == "truncated":
            (tmp_path / entry.exclusion_record).touch()
        elif word not in {"config", "unrecorded"}:
            series.record_exclusions(tmp_path, entry, {*word.split(",")} - {"all"})
    series.prune(tmp_path, "c", 2)
    assert [int(stamp[-2]) for stamp in series.entries(tmp_path, "c")] == retained


def write_archive(folder, entry):
    (folder / entry.name).write_text("age-encryption.org/v1\n")
    return entry


def test_the_files_of_other_clusters_and_programs_are_not_deleted(tmp_path):
    others = [write_archive(tmp_path, series.Entry("other", "20260101T020000Z")).name, "by-hand.tar.age"]
    (tmp_path / "by-hand.tar.age").touch()
    own = write_archive(tmp_path, series.Entry("c", "20270101T020000Z"))
    series.mark_incomplete(tmp_path / "by-hand.tar.age")
    assert (series.entries(tmp_path, "c"), series.prune(tmp_path, "c", 1)) == ({own.stamp: own}, [])
    assert {file.name for file in tmp_path.iterdir()} == {*others, own.name}


def test_no_archive_builds_on_one_without_volumes(tmp_path):
    (full,) = nightly(tmp_path, 1)
    write_archive(tmp_path, series.Entry("c", "20270102T020000Z"))
    assert series.next_entry(tmp_path, "c").base == full.stamp


def test_an_archive_without_volumes_displaces_none_with_them_whatever_its_record_says(tmp_path):
    list(nightly(tmp_path, 1))
    series.record_exclusions(tmp_path, write_archive(tmp_path, series.Entry("c", "20270102T020000Z")), ())
    assert series.surplus(tmp_path, "c", 1) == []


class RemoteFolder(PosixPath):
    """A directory in which, as with rclone, reading a missing file does not raise OSError."""

    def read_bytes(self):
        if not self.exists():
            raise RemoteError("object not found")
        return super().read_bytes()


def test_a_remote_archive_without_records_does_not_stop_the_pruning(tmp_path):
    write_archive(tmp_path, series.Entry("c", "20270101T020000Z", volumes=True))
    assert series.surplus(RemoteFolder(tmp_path), "c", 1) == []


def test_an_archive_that_cannot_be_read_displaces_none(tmp_path):
    write_archive(tmp_path, series.Entry("c", "20270101T020000Z"))
    (tmp_path / series.Entry("c", "20270102T020000Z").name).mkdir()
    assert series.surplus(tmp_path, "c", 1) == []


def test_an_archive_is_deleted_before_its_base(tmp_path):
    made = list(nightly(tmp_path, 8))
    deleted = [file.name for file in series.prune(tmp_path, "c", 1) if file.suffix == ".age"]
    assert deleted == [one.name for one in reversed(made[:7])]


def test_an_archive_that_names_itself_as_its_base_is_not_built_on(tmp_path):
    write_archive(tmp_path, series.Entry("c", "20270101T020000Z", volumes=True, base="20270101T020000Z"))
    assert not series.next_entry(tmp_path, "c").base


async def test_a_chain_is_read_oldest_first_and_no_other_archive_stands_in(archives, envelope):
    contents, last = open_archive(archives[2], envelope)
    chain = [*bases(archives[2], contents, envelope), last]
    assert [content for one in chain async for _, content in one.parts()] == [b"\0", b"\1", b"\2"]
    archives[0].replace(archives[1])
    with pytest.raises(DamagedError, match="is based on c-20270102T020000Z"):
        bases(archives[2], contents, envelope)


def test_a_topology_comes_back_with_its_certificates_and_no_ca_is_overwritten(archives, tmp_path, capsys):
    options = [str(archives[0]), "-ojson", f"--state-dir={tmp_path}/state", f"--age-identity={tmp_path}/key"]
    for name, files in (("one.yaml", 2), ("two.yaml", 1)):
        assert run(["restore-backup", str(tmp_path / name), *options]) == 0
        assert len(check(capsys.readouterr().out, "meshctl/restore-backup-files/1")["written"]) == files
        assert load(tmp_path / name).incus.certificates == load(COLO).incus.certificates != {}
