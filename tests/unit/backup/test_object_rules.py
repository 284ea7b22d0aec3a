"""The S3 objects that a backup skips or records as removed, and those that a restore writes or deletes."""

import io
import json
import sys
import tarfile
from contextlib import nullcontext
from types import SimpleNamespace

import pytest

from meshctl.backup import s3
from meshctl.backup.worker import buckets, objects
from meshctl.backup.worker.events import TaskError
from meshctl.backup.worker.sampling import Verdict
from tests.clusters import cluster_of
from tests.roles import golden
from tests.unit.backup.fake_storage import Bucket, ClientError

EVERYTHING = {"part": 0, "parts": 1}
PARENT = ("objects", "index")


class Repository:
    """A stand-in for restic, whose snapshots PARENT are directories with a backup of the bucket."""

    def __init__(self, root, bucket):
        self.root, self.mounts = root, 0
        source = buckets._Objects(bucket, "photos", {})
        for path in source.paths():
            file = root / f"objects{path}"
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_bytes(source.open(path).read())
        (root / "index").mkdir()
        (root / "index" / buckets.INDEX).write_text(json.dumps(source.index))

    def read_json(self, snapshot, name):
        if not (self.root / snapshot / name).exists():
            raise TaskError("the snapshot is gone")
        return json.loads((self.root / snapshot / name).read_text())

    def mounted(self):
        self.mounts += 1
        return nullcontext(self.root)

    def store(self, _tags, _name, content):
        return json.loads(content)


@pytest.fixture
def bucket(monkeypatch):
    bucket = Bucket(a=b"first", b=b"second")
    monkeypatch.setattr(objects, "as_admin", lambda: nullcontext(bucket))
    monkeypatch.setattr(objects, "as_owner", lambda _name: bucket)
    monkeypatch.setattr(objects, "GATEWAY", [])
    return bucket


@pytest.fixture
def progress(monkeypatch):
    events = []
    monkeypatch.setattr(buckets, "report", lambda **event: events.append(event))
    return events


@pytest.fixture
def restic(tmp_path, bucket, progress):
    repository = Repository(tmp_path, bucket)
    progress.clear()
    return repository


def plan(restic, bucket, share=None, parent=PARENT):
    """Return the verdict, and the objects that the backup skips."""
    source, verdict = buckets.plan_bucket(restic, bucket, "photos", parent, share)
    return verdict, list(source.index)


def test_a_new_or_replaced_object_is_not_skipped(restic, bucket, progress):
    bucket.contents["c"] = b"new"
    bucket.versions |= {"b": "2", "c": "1"}
    assert plan(restic, bucket) == (Verdict.SKIP, ["a"])
    assert progress == [{"total": len(b"second" + b"new")}]


@pytest.mark.parametrize("parent", [None, ("objects", "pruned")])
def test_nothing_is_skipped_without_a_readable_parent(restic, bucket, parent):
    assert plan(restic, bucket, parent=parent) == (Verdict.READ_ALL, [])


def test_nothing_is_skipped_after_the_backup_of_an_empty_bucket(restic, bucket):
    (restic.root / "index" / buckets.INDEX).write_text("{}")
    assert plan(restic, bucket) == (Verdict.READ_ALL, [])


@pytest.mark.parametrize(
    ("content", "share", "planned"),
    [
        (b"second", EVERYTHING, (Verdict.SKIP, ["a", "b"])),
        (b"seconD", EVERYTHING, (Verdict.STALE, [])),
        (b"seconD", None, (Verdict.SKIP, ["a", "b"])),
    ],
)
def test_a_comparison_finds_other_content_under_the_same_version(restic, bucket, content, share, planned):
    bucket.contents["b"] = content
    assert plan(restic, bucket, share) == planned


def test_the_repository_is_not_mounted_if_no_object_is_skipped(restic, bucket):
    bucket.versions = dict.fromkeys(bucket.versions, "2")
    assert (plan(restic, bucket, EVERYTHING), restic.mounts) == ((Verdict.SKIP, []), 0)


def test_the_comparison_ignores_an_object_that_has_just_changed_but_no_other_error(restic, bucket):
    bucket.errors = {"a": 412}
    assert plan(restic, bucket, EVERYTHING) == (Verdict.SKIP, ["a", "b"])
    bucket.errors = {"a": 500}
    with pytest.raises(ClientError):
        plan(restic, bucket, EVERYTHING)


def test_an_object_that_is_deleted_after_the_listing_leaves_the_index(restic, bucket):
    source, _ = buckets.plan_bucket(restic, bucket, "photos", PARENT, None)
    bucket.errors = {"a": 404, "b": 403}
    assert (source.open(f"/{buckets.path_of('a')}").read(), list(source.index)) == (b"", ["b"])
    with pytest.raises(ClientError):
        source.open(f"/{buckets.path_of('b')}")


@pytest.mark.parametrize(
    ("content", "parent", "built_on", "stale"),
    [(b"second", PARENT, "objects", False), (b"seconD", PARENT, "", True), (b"second", None, "", False)],
)
def test_restic_builds_only_on_a_parent_that_is_not_stale(
    restic, bucket, monkeypatch, *, content, parent, built_on, stale
):
    monkeypatch.setattr(buckets.virtual_files, "back_up", lambda *arguments: {"id": "new", "parent": arguments[-1]})
    bucket.contents["b"] = content
    saved, _ = buckets.save_bucket(restic, [], gateway=(), name="photos", parent=parent, share=EVERYTHING)
    assert saved == {"id": "new", "parent": built_on, "stale": stale}


def test_a_restore_uploads_only_the_objects_that_the_bucket_lacks(restic, bucket, progress):
    bucket.contents = {"a": b"written since"}
    buckets.restore_bucket(restic, (), "photos", PARENT)
    assert bucket.contents == {"a": b"written since", "b": b"second"}
    assert progress == [{"total": len(b"second")}, {"done": len(b"second")}]


def test_a_saved_setting_lacks_the_metadata_of_its_response(bucket):
    bucket.get_bucket_versioning = lambda **_: {"Status": "Enabled", "ResponseMetadata": {"HTTPStatusCode": 200}}
    assert objects.response_or_none(bucket, "get_bucket_versioning", Bucket="photos") == {"Status": "Enabled"}


def archive(directory, capsysbinary, old, new):
    """Save the bucket for an archive, and return the objects in it and those that are recorded as removed."""
    objects.save("photos", old and str(directory / old), str(directory / new))
    with tarfile.open(fileobj=io.BytesIO(capsysbinary.readouterr().out)) as tar:
        return tar.getnames(), (directory / f"{new}.removed").read_text().split("\0")[:-1]


def test_an_archive_has_the_changed_objects_and_names_the_removed_ones(tmp_path, bucket, capsysbinary):
    bucket.contents |= {"deleted": b"", "deleted late": b""}
    bucket.versions |= {"deleted": "1", "deleted late": "1"}
    assert archive(tmp_path, capsysbinary, "", "full") == (["a", "b", "deleted", "deleted late"], [])
    del bucket.contents["deleted"]
    bucket.versions |= {"b": "2", "deleted late": "2"}
    bucket.errors = {"deleted late": 404}
    assert archive(tmp_path, capsysbinary, "full", "next") == (["b"], ["deleted", "deleted late"])


def test_a_restore_from_an_archive_deletes_only_the_removed_objects(tmp_path, bucket, capsysbinary, monkeypatch):
    objects.save("photos", "", str(tmp_path / "full"))
    monkeypatch.setattr(sys, "stdin", SimpleNamespace(buffer=io.BytesIO(b"4\nx\0y\0" + capsysbinary.readouterr().out)))
    bucket.contents = {"x": b"", "y": b"", "other": b""}
    bucket.delete_object = lambda **request: bucket.contents.pop(request["Key"])
    bucket.upload_fileobj = lambda file, _bucket, key, **_: bucket.contents.update({key: file.read()})
    objects.load("photos")
    assert bucket.contents == {"other": b"", "a": b"first", "b": b"second"}


@pytest.mark.parametrize(
    ("saved_size", "counts", "begun", "restored", "is_noted"),
    [
        (0, {}, (), True, False),
        (9, {"photos": 0}, (), True, False),
        (0, {"photos": 0}, (), False, False),
        (9, {"photos": 1}, (), False, True),
        (9, {"photos": 1}, ("photos",), True, False),
    ],
    ids=["missing", "emptied", "saved empty", "in use", "interrupted"],
)
def test_a_bucket_in_use_is_not_overwritten(saved_size, counts, begun, restored, is_noted):
    notes = []
    cluster = cluster_of(golden.topology("triangle"), note=notes.append)
    found = s3._buckets_to_restore(cluster, {"photos": {"size": saved_size}}, counts, begun)
    assert ("photos" in found, bool(notes)) == (restored, is_noted)
