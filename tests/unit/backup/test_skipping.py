"""A backup skips only the files and objects that have not changed, and a scheduled run notices if it has erred."""

import json
import os
import time
from dataclasses import asdict
from types import SimpleNamespace

import pytest

from meshctl.backup.cephfs import trusted_parent
from meshctl.backup.repository.inventory import Snapshot
from meshctl.backup.worker import buckets, cephfs, skipped_files
from meshctl.backup.worker.restic import connect
from meshctl.backup.worker.sampling import Verdict
from tests.fakes.repository import overwrite, run_restic, write_files
from tests.unit.backup.fake_storage import Bucket

pytestmark = [pytest.mark.needs("restic"), pytest.mark.usefixtures("fuse")]

EVERYTHING = {"part": 0, "parts": 1}


@pytest.fixture
def restic(repository, tmp_path, monkeypatch):
    monkeypatch.setenv("MESHCTL_CACHE", str(tmp_path / "cache"))
    with connect(asdict(repository.access)) as restic:
        yield restic


@pytest.fixture
def files(tmp_path):
    (tmp_path / "source/files").mkdir(parents=True)
    return tmp_path / "source/files"


def write_with_fixed_time(files, name, content):
    time.sleep(0.02)  # The kernel's clock for the ctime ticks at least every 10 ms.
    write_files(files, {name: content})
    os.utime(files / name, ns=(1_500_000_000, 1_500_000_000))


def full_id(restic, saved):
    return next(one for one in restic.run("list", "snapshots").decode().split() if one.startswith(saved["id"]))


def save(restic, files, parent="", share=None):
    saved = cephfs.save_files(restic, [], files.parent, parent, share)
    return full_id(restic, saved), saved["stale"]


def saved_content(restic, snapshot, name):
    with restic.mounted() as root:
        return (root / snapshot / "files" / name).read_bytes()


@pytest.mark.parametrize("name", ["VERSION", "a[b]*\n", os.fsdecode(b".latin\xe4[1]")], ids=ascii)
def test_swapped_directories_are_saved_with_their_new_content(restic, files, name):
    write_with_fixed_time(files, f"site/{name}", b"version 1.0")
    write_with_fixed_time(files, f"site.new/{name}", b"version 2.0")
    first, _ = save(restic, files)
    (files / "site").rename(files / "site.old")
    (files / "site.new").rename(files / "site")
    second, stale = save(restic, files, first)
    assert (saved_content(restic, second, f"site/{name}"), stale) == (b"version 2.0", False)


def test_ordinary_changes_do_not_make_a_backup_read_everything(restic, files):
    for name in ("same", "chmod", "deleted", "written", "replaced/file"):
        write_with_fixed_time(files, name, b"old")
    first, _ = save(restic, files)
    (files / "chmod").chmod(0o600)
    (files / "deleted").unlink()
    (files / "written").write_bytes(b"new")
    (files / "replaced").rename(files / "moved")
    (files / "replaced").touch()
    assert skipped_files.judge(restic, files.parent, first, EVERYTHING) is Verdict.SKIP


def test_a_file_is_told_from_another_with_the_same_ctime_but_not_from_its_snapshot():
    saved = {"ctime": "1970-01-01T01:00:01.5+01:00", "inode": (3 << 48) + 7}
    in_other_snapshot = SimpleNamespace(st_ctime_ns=1_500_000_000, st_ino=(4 << 48) + 7)
    other_file = SimpleNamespace(st_ctime_ns=1_500_000_000, st_ino=(3 << 48) + 8)
    assert skipped_files.is_untouched(in_other_snapshot, saved)
    assert not skipped_files.is_untouched(other_file, saved)


def test_the_comparison_finds_a_file_that_an_earlier_backup_has_skipped_wrongly(restic, files):
    write_with_fixed_time(files, "a", b"old")
    first, _ = save(restic, files)
    write_with_fixed_time(files, "a", b"new")
    wrong = full_id(restic, restic.backup([], "--ignore-inode", f"--parent={first}", "files", within=files.parent))
    assert saved_content(restic, wrong, "a") == b"old"
    assert skipped_files.judge(restic, files.parent, wrong, None) is Verdict.SKIP
    healed, stale = save(restic, files, wrong, EVERYTHING)
    assert (saved_content(restic, healed, "a"), stale) == (b"new", True)


def test_a_parent_that_is_damaged_or_gone_makes_a_backup_read_everything(restic, repository, files):
    write_with_fixed_time(files, "a", os.urandom(90000))
    first, _ = save(restic, files)
    overwrite(repository.largest_pack(), 100)
    assert skipped_files.judge(restic, files.parent, first, EVERYTHING) is Verdict.READ_ALL
    run_restic(repository.directory, "forget", first)
    (repository.home / "cache").rename(repository.home / "old cache")
    (repository.home / "cache").mkdir()
    assert skipped_files.judge(restic, files.parent, first, None) is Verdict.READ_ALL


def test_no_backup_builds_on_a_file_system_that_0_4_0_has_saved():
    assert trusted_parent(Snapshot("id", "name", ["source=cephfs/a", "began=1"])) == ""
    assert trusted_parent(Snapshot("id", "name", ["source=cephfs/a", "began=1", "follows-renames"])) == "id"


@pytest.mark.parametrize(
    ("content", "verdict", "skipped"), [(b"old", Verdict.SKIP, ["a"]), (b"olD", Verdict.STALE, [])]
)
def test_the_skipped_objects_of_a_bucket_are_compared(restic, repository, content, verdict, skipped):
    index = {"a": {"version": buckets._version({"ETag": "1", "LastModified": "noon"}), "size": 3}}
    snapshots = ({buckets.path_of("a"): b"old"}, {buckets.INDEX: json.dumps(index).encode()})
    parent = [full_id(restic, {"id": repository.write_snapshot([], one)}) for one in snapshots]
    source, found = buckets.plan_bucket(restic, Bucket(a=content), "photos", parent, EVERYTHING)
    assert (found, list(source.index)) == (verdict, skipped)
