"""The default backup is the newest one that can do what was asked, and no other is passed over in silence."""

import asyncio

import pytest

from meshctl.backup.envelope import Envelope
from meshctl.backup.repository.access import access_for
from meshctl.operations.rehearsal.backup_contents import BackupSource, Resources, select_contents
from meshctl.operations.rehearsal.repository_copy import RepositoryCopy

pytestmark = pytest.mark.needs("restic")

MONDAY, TUESDAY, FUTURE = "20260105T020000Z", "20260106T020000Z", "20990101T020000Z"


def back_up(repository, stamp, content, **how):
    repository.backup(stamp).local_container("web", {"day": content}).record(**how)


@pytest.fixture
def extracted(meshctl, repository, tmp_path, fuse):
    def extract(*options):
        (out := tmp_path / "out").unlink(missing_ok=True)
        outcome = meshctl("extract", repository, "web", "/day", f"--out={out}", *options)
        return out.read_bytes() if outcome.code == 0 else outcome.code, outcome.text

    return extract


@pytest.mark.parametrize("has_catalog", [False, True])
def test_a_restore_passes_over_the_record_of_a_dying_cluster(repository, meshctl, has_catalog):
    back_up(repository, MONDAY, b"monday")
    repository.backup(TUESDAY).record(missing=["no instance is saved"], has_catalog=has_catalog)
    outcome = meshctl("restore-backup", repository)
    assert (outcome.code, outcome.text.split()[-1]) == (0, "--at=2026-01-05T02:00:00Z")
    assert "the backup of 2026-01-06T02:00:00Z is not used" in outcome.text


def test_a_rehearsal_copies_the_backup_that_a_restore_would_use(repository, meshctl, tmp_path):
    repository.backup(MONDAY).local_container("web", {"a": b"a"}).local_container("db", {"b": b"b"}).record()
    repository.backup(TUESDAY).record(missing=["no instance is saved"], has_catalog=False)
    copy, lines = RepositoryCopy(access_for(str(repository), None), None, tmp_path / "copy"), []
    source = BackupSource(copy, Envelope(repository.seal))
    selection = asyncio.run(select_contents(source, "triangle", Resources(1 << 30, 1 << 30), lines.append))
    assert (selection.instances, lines[-1]) == (["web", "db"], "using the backup of 2026-01-05T02:00:00Z")
    assert meshctl("restore-backup", f"restic:{copy.directory}", "--only=web").code == 0


def test_files_are_extracted_from_a_backup_that_cannot_be_restored(repository, meshctl, fuse):
    repository.backup(MONDAY).filesystem("files", {"monday": b""}).record()
    repository.backup(TUESDAY).filesystem("files", {"tuesday": b""}).record(missing=["Incus"], has_catalog=False)
    assert meshctl("extract", repository, "cephfs:files", "--list").out.split()[-1] == "tuesday"
    restored = meshctl("restore-backup", repository, "--only=cephfs:files").text
    assert ("using the backup of 2026-01-05" in restored, "newer backup" in restored) == (True, False)


def test_the_only_backup_gives_the_topology_back_whatever_it_lacks(repository, meshctl, tmp_path):
    repository.backup(MONDAY).record(missing=["no instance is saved"], has_catalog=False)
    assert (meshctl("restore-backup", repository).code, (tmp_path / "my.yaml").exists()) == (0, True)


def test_an_incomplete_backup_is_used_and_the_last_complete_one_is_named(repository, meshctl):
    back_up(repository, MONDAY, b"monday")
    back_up(repository, TUESDAY, b"tuesday", missing=["node3 could not be reached"])
    text = meshctl("restore-backup", repository).text
    assert "using the backup of 2026-01-06" in text
    assert "--at=2026-01-05T02:00:00Z selects the newest complete one" in text


def test_a_backup_from_the_future_is_used_only_on_request(repository, extracted):
    back_up(repository, FUTURE, b"monday")
    assert extracted()[0] == b"monday"
    back_up(repository, TUESDAY, b"tuesday")
    content, text = extracted()
    assert (content, "2099-01-01T02:00:00Z is dated in the future" in text) == (b"tuesday", True)
    assert extracted("--at=2099-01-01T02:00:00Z")[0] == b"monday"


def test_an_older_backup_does_not_stand_in_for_a_lost_one(repository, extracted):
    back_up(repository, MONDAY, b"monday")
    back_up(repository, TUESDAY, b"tuesday")
    repository.snapshot_files("source=exports/default/instance/web")[-1].unlink()
    code, text = extracted()
    assert (code, "--at=2026-01-05T02:00:00Z" in text) == (4, True), text
    assert extracted("--at=2026-01-06T02:00:00Z")[0] == 4
    assert extracted("--at=2026-01-05T02:00:00Z")[0] == b"monday"
    content, text = extracted("--at=2026-01-07")
    assert (content, "2026-01-06T02:00:00Z no longer has web" in text) == (b"monday", True)
