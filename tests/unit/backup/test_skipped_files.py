"""The rules by which the files of a CephFS are skipped, without restic. `test_skipping.py` has the real one."""

import io
import json
import os
import shutil
from contextlib import nullcontext
from datetime import UTC, datetime

import pytest

from meshctl.backup.worker import skipped_files
from meshctl.backup.worker.changes import SEGMENT
from meshctl.backup.worker.sampling import Verdict, sampled_ranges

EVERYTHING = {"part": 0, "parts": 1}
LONG_AGO = "2001-01-01T00:00:00Z"


def restic_time(nanoseconds):
    seconds, fraction = divmod(nanoseconds, 10**9)
    return f"{datetime.fromtimestamp(seconds, UTC):%Y-%m-%dT%H:%M:%S}.{fraction:09}Z"


class Parent:
    """The previous snapshot of the directory `files`, as `restic ls` lists it and `restic mount` shows it."""

    def __init__(self, directory):
        self.files, self.saved = directory / "files", directory / "mount/parent"
        self.files.mkdir()
        self.saved.mkdir(parents=True)
        self.nodes, self.on_mount = [{"struct_type": "snapshot"}], lambda: None

    def add(self, name, saved=b"old", present=b"old", **listed):
        """Add a file that is listed with its present attributes, apart from those in `listed`."""
        (self.saved / name).write_bytes(saved)
        (self.files / name).write_bytes(present)
        facts = (self.files / name).stat()
        times = {"mtime": restic_time(facts.st_mtime_ns), "ctime": restic_time(facts.st_ctime_ns)}
        path = "/" + os.fsencode(name).decode(errors="replace")
        self.nodes.append({"type": "file", "path": path, "size": facts.st_size, "inode": facts.st_ino} | times | listed)

    def running(self, *_words):
        return nullcontext(io.StringIO("".join(f"{json.dumps(node)}\n" for node in self.nodes)))

    def mounted(self):
        self.on_mount()
        return nullcontext(self.saved.parent)

    def verdict(self, share=None):
        return skipped_files.judge(self, self.files, "parent", share)


@pytest.fixture
def parent(tmp_path):
    return Parent(tmp_path)


@pytest.mark.parametrize(
    ("file", "share", "verdict"),
    [
        ({"ctime": LONG_AGO}, None, Verdict.SKIP),
        ({"ctime": LONG_AGO, "present": b"Old"}, None, Verdict.READ_ALL),
        ({"inode": 0, "present": b"olD"}, None, Verdict.READ_ALL),
        ({"ctime": LONG_AGO, "present": b"new", "mtime": LONG_AGO}, EVERYTHING, Verdict.SKIP),
        ({"ctime": LONG_AGO, "present": b"new", "size": 4}, EVERYTHING, Verdict.SKIP),
        ({"ctime": LONG_AGO, "present": b"new", "type": "symlink"}, EVERYTHING, Verdict.SKIP),
        ({}, EVERYTHING, Verdict.SKIP),
        ({"present": b"new"}, EVERYTHING, Verdict.STALE),
        ({"present": b"new"}, None, Verdict.SKIP),
        ({"ctime": "yesterday"}, None, Verdict.READ_ALL),
    ],
)
def test_a_file_that_restic_would_skip_is_compared_if_it_was_touched_or_is_in_the_share(parent, file, share, verdict):
    parent.nodes.append({"type": "dir", "path": "/directory"})
    parent.add("deleted")
    (parent.files / "deleted").unlink()
    parent.add("file", **file)
    assert parent.verdict(share) is verdict


@pytest.mark.parametrize("name", ["a[b]*", os.fsdecode(b"latin\xe4[1]")], ids=["pattern", "not UTF-8"])
def test_a_file_is_found_whatever_its_name_is(parent, name):
    parent.add(name, present=b"new", ctime=LONG_AGO)
    assert parent.verdict() is Verdict.READ_ALL


def test_a_name_that_is_not_utf_8_does_not_hide_a_later_file(parent):
    parent.add(os.fsdecode(b"\xe4"))
    parent.add("file", present=b"new", ctime=LONG_AGO)
    assert parent.verdict() is Verdict.READ_ALL


def test_a_deleted_file_does_not_hide_another_whose_name_looks_the_same_in_json(parent, monkeypatch):
    parent.add("file", present=b"new", ctime=LONG_AGO)
    monkeypatch.setattr(skipped_files, "_paths_of", lambda directory, _saved: [directory / "gone", directory / "file"])
    assert parent.verdict() is Verdict.READ_ALL


def test_a_touched_file_is_compared_up_to_its_last_byte(parent):
    parent.add("large", bytes(SEGMENT) + b"a", bytes(SEGMENT) + b"b", ctime=LONG_AGO)
    assert parent.verdict() is Verdict.READ_ALL


def test_a_file_that_has_become_a_link_is_not_compared(parent):
    parent.add("file", ctime=LONG_AGO, mtime="1970-01-01T00:00:00Z")
    (link := parent.files / "file").unlink()
    link.symlink_to("../")
    os.utime(link, ns=(0, 0), follow_symlinks=False)
    assert parent.verdict() is Verdict.SKIP


def test_a_file_that_is_deleted_during_the_comparison_does_not_differ(parent):
    parent.add("file", present=b"new")
    parent.on_mount = (parent.files / "file").unlink
    assert parent.verdict(EVERYTHING) is Verdict.SKIP


def test_a_file_that_is_written_during_the_comparison_does_not_make_earlier_backups_stale(parent):
    parent.add("file")
    file = parent.files / "file"
    listed = file.stat().st_ctime_ns

    def write():
        while file.stat().st_ctime_ns == listed:  # The kernel's clock for the ctime advances in ticks.
            file.write_bytes(b"new")

    parent.on_mount = write
    assert parent.verdict(EVERYTHING) is Verdict.READ_ALL


def test_the_repository_is_not_mounted_if_no_file_is_to_be_compared(parent):
    parent.add("empty", b"", b"")
    parent.on_mount = lambda: pytest.fail("the repository was mounted")
    assert parent.verdict(EVERYTHING) is Verdict.SKIP


def test_everything_is_read_if_the_parent_cannot_be_read_or_listed(parent):
    parent.add("file")
    shutil.rmtree(parent.saved)
    assert parent.verdict(EVERYTHING) is Verdict.READ_ALL
    parent.nodes.clear()
    assert parent.verdict() is Verdict.READ_ALL


def test_a_listing_without_inodes_is_judged_by_the_ctime(parent):
    parent.add("file", present=b"new")
    del parent.nodes[-1]["inode"]
    assert parent.verdict() is Verdict.SKIP


def test_each_piece_of_a_file_is_in_one_share():
    shares = [list(sampled_ranges("a", 4 * SEGMENT + 1, {"part": part, "parts": 3})) for part in range(3)]
    pieces = [*((number * SEGMENT, SEGMENT) for number in range(4)), (4 * SEGMENT, 1)]
    assert sorted(shares) == [[pieces[0], pieces[3]], [pieces[1], pieces[4]], [pieces[2]]]
