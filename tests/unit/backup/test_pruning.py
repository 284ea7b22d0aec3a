"""`repository list` and `repository prune` on a real repository."""

import os
from datetime import UTC, datetime, timedelta

import pytest

from meshctl.backup.archives.series import stamp_of

pytestmark = pytest.mark.needs("restic")

NOBODY = 65534


def days_ago(days):
    return stamp_of(datetime.now(UTC) - timedelta(days))


def test_the_backups_of_a_recreated_guest_are_listed_kept_and_forgotten_by_themselves(repository, meshctl):
    repository.backup("20260101T020000Z").container("web", b"data" * 1024, image_id="1").record()
    for stamp in ("20260102T020000Z", "20260103T020000Z"):
        repository.backup(stamp).container("web", b"none" * 256, image_id="2").record()
    assert "deleted 1 backup of 1 guest" in meshctl("repository prune", repository, "--keep=1", "--yes").text
    present = "2026-01-03T02:00:00Z with the cluster 1 KiB"
    earlier = "2026-01-01T02:00:00Z with the cluster 4 KiB an earlier guest of this name"
    assert meshctl("repository list", repository, "web").text == f"{present} {earlier}"
    assert meshctl("repository prune", repository, "--forget=web", "--at=2026-01-01", "--yes").code == 0
    assert meshctl("repository list", repository, "web").text == present


@pytest.mark.parametrize(("options", "deleted"), [((), 1), (["--keep-within=10"], 2), (["--keep-within=0"], 3)])
def test_all_backups_within_a_duration_stay(repository, meshctl, options, deleted):
    for age in (31, 29, 2, 1):
        repository.backup(days_ago(age)).container("web", b"%d" % age).record()
    outcome = meshctl("repository prune", repository, "--keep=1", *options, "--yes")
    assert f"deleted {deleted} backup" in outcome.text


def test_forgetting_an_attached_volume_names_its_instance(repository, meshctl):
    common = ["cluster=triangle", "run=20260101T020000Z"]
    root, volume = (repository.write_snapshot(common, {name: b""}) for name in ("root", "volume"))
    parts = [f"part={root}:db", f"part={volume}:db", f"part={volume}:db_data"]
    repository.write_snapshot([*common, "record=1", *parts], {"record": b""})
    refused = meshctl("repository prune", repository, "--forget=db_data", "--yes")
    assert (refused.code, "add --forget db." in refused.text) == (1, True)
    both = meshctl("repository prune", repository, "--forget=db_data", "--forget=db", "--yes")
    assert "deleted 2 backups of 2 guests" in both.text


@pytest.mark.needs("root")
@pytest.mark.parametrize("command", ["prune", "repair", "verify"])
def test_root_leaves_all_files_to_the_user_of_the_server(repository, meshctl, verify, tmp_path, command):
    for age in (39, 38):
        repository.backup(days_ago(age)).container("web", b"%d" % age).record()
    if command != "prune":
        max(repository.directory.glob("index/*"), key=os.path.getmtime).unlink()
    for path in (repository.directory, *repository.directory.rglob("*")):
        os.chown(path, NOBODY, NOBODY)
    (repository.directory / "link").symlink_to(tmp_path / "key")
    before = set(repository.directory.rglob("*"))
    if command == "verify":
        assert verify(repository).code == 4
    else:
        options = ["--keep=1"] if command == "prune" else []
        assert meshctl(f"repository {command}", repository, *options, "--yes").code == 0
    written = set(repository.directory.rglob("*")) - before
    assert {(path.stat().st_uid, path.stat().st_gid) for path in written} == {(NOBODY, NOBODY)}
    assert (tmp_path / "key").stat().st_uid == 0
