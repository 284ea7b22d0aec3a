"""Every backup of a disk restores the content that the disk had, although it reads only what has changed."""

import shutil

import pytest

from meshctl.backup.worker import disks, images
from meshctl.backup.worker.changes import SEGMENT
from meshctl.backup.worker.events import TaskError
from meshctl.backup.worker.segments import StoredDisk
from tests.fakes import rbd

PREFIX = "zombie_meshctl-home_"
TARGET = {"pool": "incus", "name": "restored"}


class Backups:
    """The backups of the image `web`, with the facts that the controller would keep between them."""

    def __init__(self, pool, repository):
        self.pool, self.repository = pool, repository
        self.image = pool["web"] = rbd.Image({0: "a", 1: "b", 2: "c"})
        self.stored, self.finished = {}, []

    def disk(self, snapshot):
        names = {"pool": "incus", "name": "web", "source": "fsid.2.id", "tags": ["run=1"]}
        return {**names, "snapshot": snapshot, "stored": dict(self.stored), "finished": list(self.finished)}

    def save(self, *, recorded=True):
        """Take a snapshot and save it. The snapshots of a backup that is not recorded do not count as finished."""
        snapshot = self.image.snapshot(f"{PREFIX}{self.image.newest + 1}")
        self.image.reads.clear()
        saved = disks.save_disk(self.repository, self.disk(snapshot))
        stored = {str(layer): one for layer, _, one in saved["layers"]} | {str(saved["base"]): saved["id"]}
        self.stored |= stored
        if recorded:
            self.finished += stored.values()
        return saved

    def restore(self, saved, target=None):
        self.pool["restored"] = target or rbd.Image(size=0)
        layers = [[one, f"snapshot_{name}"] for _, name, one in saved["layers"]]
        disks.restore_disk(self.repository, TARGET, [*layers, [saved["id"], ""]])
        return self.pool["restored"].contents()

    def differing(self, saved, part=0, parts=1):
        disk = self.disk(self.image.newest) | {"saved": saved["id"]}
        return disks.compare_disks(self.repository, [disk], part, parts)


@pytest.fixture
def backups(monkeypatch, tmp_path):
    return Backups(*rbd.install(monkeypatch, tmp_path))


def test_overwritten_new_and_discarded_segments_are_restored_in_both_states(backups):
    first = backups.save()
    backups.image.write({1: "B", 3: "D"})
    backups.image.discard(2)
    second = backups.save()
    assert sorted(backups.image.reads) == [1, 3]
    assert backups.restore(first) == {"": {0: "a", 1: "b", 2: "c"}}
    assert backups.restore(second) == {"": {0: "a", 1: "B", 3: "D"}}


def test_a_backup_builds_on_the_newest_one_and_is_tagged_for_the_next(backups):
    backups.save()
    backups.image.write({0: "A"})
    second = backups.save()
    backups.image.write({1: "B"})
    third = backups.save()
    assert (backups.image.reads, backups.repository.parents[third["id"]]) == ([1], second["id"])
    assert backups.repository.tags[third["id"]] == ["run=1", "disk=web", "source=fsid.2.id.3", f"bytes={3 * SEGMENT}"]
    assert (third["read"] // SEGMENT, third["added"]) == (1, 1)


def test_an_unchanged_disk_keeps_its_snapshot_in_the_repository(backups):
    first = backups.save()
    assert backups.save() == {"layers": [], "id": first["id"], "base": first["base"], "read": 0, "added": 0}


def test_the_snapshot_of_an_interrupted_backup_serves_only_as_a_parent(backups):
    first = backups.save(recorded=False)
    second = backups.save()
    assert backups.repository.parents[second["id"]] == first["id"]


def test_a_snapshot_that_a_resumed_backup_has_begun_is_its_own_parent(backups):
    first = backups.save(recorded=False)
    resumed = disks.save_disk(backups.repository, backups.disk(first["base"]))
    assert backups.repository.parents[resumed["id"]] == first["id"]


@pytest.mark.parametrize("fault", ["resized", "base removed", "parent pruned"])
def test_everything_is_read_without_a_base_that_can_be_trusted(backups, fault):
    first = backups.save()
    backups.image.write({1: "B"})
    if fault == "resized":
        backups.image.head.size += 4096
    elif fault == "base removed":
        del backups.image.snapshots[first["base"]]
    else:
        shutil.rmtree(backups.repository.directory / first["id"])
    second = backups.save()
    assert (sorted(backups.image.reads), backups.repository.parents[second["id"]]) == ([0, 1, 2], "")
    assert backups.restore(second) == {"": {0: "a", 1: "B", 2: "c"}}


def test_everything_is_read_if_the_base_is_removed_while_it_is_compared(backups, monkeypatch):
    first = backups.save()
    backups.image.write({1: "B"})

    def compare_with_removed_base(*_arguments):
        del backups.image.snapshots[first["base"]]
        return set()

    monkeypatch.setattr(disks.changes, "changed_segments", compare_with_removed_base)
    assert backups.restore(backups.save()) == {"": {0: "a", 1: "B", 2: "c"}}


def test_the_snapshots_of_incus_are_saved_once_and_restored_with_their_own_content(backups):
    image = backups.image
    image.snapshot("snapshot_monday")
    image.snapshot("another program")
    image.write({0: "A"})
    image.discard(1)
    image.snapshot("snapshot_tuesday")
    first = backups.save()
    now = {0: "A", 2: "c"}
    expected = {"snapshot_monday": {0: "a", 1: "b", 2: "c"}, "snapshot_tuesday": now, "": now}
    assert backups.restore(first) == expected
    assert sorted(backups.pool["restored"].writes) == [0, 0, 1, 1, 2]
    labels = [tags[1] for tags in backups.repository.tags.values()]
    assert labels == ["disk=web@monday", "disk=web@tuesday", "disk=web"]
    assert (backups.save()["layers"], len(backups.repository.tags)) == (first["layers"], 3)


def test_a_snapshot_of_incus_gets_its_own_label_although_nothing_has_changed(backups):
    backups.save()
    backups.image.snapshot("snapshot_monday")
    ((_, _, stored),) = backups.save()["layers"]
    assert "disk=web@monday" in backups.repository.tags[stored]


def test_a_snapshot_of_incus_does_not_build_on_a_later_backup(backups):
    backups.image.snapshot("hidden")
    backups.image.write({0: "A"})
    backups.save()
    backups.image.snapshots[1].name = "snapshot_monday"
    assert backups.restore(backups.save())["snapshot_monday"] == {0: "a", 1: "b", 2: "c"}


def test_a_snapshot_of_incus_that_is_later_than_the_backup_or_being_removed_is_left_out(backups):
    backups.image.snapshots[backups.image.snapshot("snapshot_trashed")].namespace = 2
    own = backups.image.snapshot(PREFIX)
    backups.image.snapshot("snapshot_later")
    assert disks.save_disk(backups.repository, backups.disk(own))["layers"] == []


def test_snapshots_of_incus_that_expire_during_the_backup_are_left_out(backups):
    expiring = [backups.image.snapshot("snapshot_open"), backups.image.snapshot("snapshot_next")]
    backups.image.before_read = lambda _number: [backups.image.snapshots.pop(one, None) for one in expiring]
    assert backups.restore(backups.save()) == {"": {0: "a", 1: "b", 2: "c"}}


def test_a_backup_fails_if_its_snapshot_is_deleted_while_it_is_read(backups):
    backups.image.before_read = lambda _number: backups.image.snapshots.clear()
    with pytest.raises(TaskError, match="was deleted while it was read"):
        backups.save()


@pytest.mark.parametrize("size", [SEGMENT + 4096, 2 * SEGMENT], ids=["a part of a segment", "the start of a segment"])
def test_a_disk_that_has_shrunk_is_restored(backups, size):
    backups.image.snapshot("snapshot_large")
    backups.image.head.size = size
    backups.image.discard(2)
    assert backups.restore(backups.save())[""] == {0: "a", 1: "b"}
    assert backups.pool["restored"].head.size == size


def test_a_restore_allocates_no_segment_that_has_only_zeros(backups):
    backups.image.write({1: ""})
    backups.restore(backups.save())
    assert sorted(backups.pool["restored"].writes) == [0, 2]


def test_the_progress_counts_the_segments_that_are_read_and_written(backups):
    backups.image.snapshot("snapshot_monday")
    backups.image.write({0: "A"})
    progress, saved = backups.repository.progress, backups.save()
    assert [event["total"] // SEGMENT for event in progress] == [4]
    progress.clear()
    backups.restore(saved)
    assert progress == [{"total": 3 * SEGMENT}, {"done": 3 * SEGMENT}, {"total": 4 * SEGMENT}, {"done": 4 * SEGMENT}]


class PowerCutError(Exception):
    """The restore is interrupted."""


def interrupted_restore(backups, saved, successful_writes):
    target = rbd.Image(size=0)

    def cut_power(_number):
        if len(target.writes) >= successful_writes:
            raise PowerCutError

    target.before_write = cut_power
    with pytest.raises(PowerCutError):
        backups.restore(saved, target)
    target.before_write = lambda _number: None
    return target


@pytest.fixture
def three_layers(backups, monkeypatch):
    """A backup whose restore writes eight segments, in batches of three."""
    monkeypatch.setattr(disks, "_BATCH", 3)
    monkeypatch.setattr(disks, "_AT_ONCE", 1)
    backups.image.write({3: "d"})
    backups.image.snapshot("snapshot_monday")
    backups.image.write({0: "A", 3: "D"})
    backups.image.snapshot("snapshot_tuesday")
    backups.image.write({0: "AA"})
    backups.image.discard(1)
    return backups.save()


@pytest.mark.parametrize(("successful_writes", "remaining_writes"), [(0, 8), (2, 8), (3, 5), (4, 4), (6, 2), (7, 2)])
def test_an_interrupted_restore_continues_after_its_last_batch(
    backups, three_layers, successful_writes, remaining_writes
):
    expected = backups.restore(three_layers)
    target = interrupted_restore(backups, three_layers, successful_writes)
    assert backups.restore(three_layers, target) == expected
    assert len(target.writes) == successful_writes + remaining_writes


def test_a_restore_that_was_interrupted_just_after_it_created_a_snapshot_continues(backups, three_layers):
    expected = backups.restore(three_layers)
    target = interrupted_restore(backups, three_layers, 4)
    ((key, position),) = target.metadata.items()
    target.metadata[key] = position.replace("1, 0]", "0, 4]")
    assert backups.restore(three_layers, target) == expected


def test_a_finished_restore_is_not_repeated_and_no_other_backup_continues_it(backups):
    first = backups.save()
    backups.restore(first)
    target = backups.pool["restored"]
    shutil.rmtree(backups.repository.directory / first["id"])
    backups.restore(first, target)
    assert len(target.writes) == 3
    assert disks.restore_position(backups.repository, TARGET, [[first["id"], ""]]) == [1, 0]
    assert disks.restore_position(backups.repository, TARGET, [["another", ""]]) is None
    target.exists = False
    assert disks.restore_position(backups.repository, TARGET, [[first["id"], ""]]) is None


@pytest.fixture
def stale(backups):
    """A backup that has skipped segment 1, because Ceph has not reported a write to it."""
    backups.save()
    backups.image.write({0: "A"})
    backups.image.head.words[1] = "B"
    return backups.save()


def test_the_comparison_finds_a_skipped_change_in_its_share(backups, stale):
    assert [backups.differing(stale, part, 3) for part in range(3)] == [[], [stale["id"]], []]
    assert backups.differing(stale) == [stale["id"]]


def test_the_comparison_reads_only_the_skipped_segments(backups):
    backups.save()
    backups.image.write({0: "A"})
    second = backups.save()
    backups.image.reads.clear()
    assert (backups.differing(second), sorted(backups.image.reads)) == ([], [1, 2])


def test_a_snapshot_that_is_deleted_before_or_during_the_comparison_does_not_differ(backups, stale):
    backups.image.before_read = lambda _number: backups.image.snapshots.clear()
    assert backups.differing(stale) == []
    assert backups.differing(stale) == []


def test_a_truncated_segment_fails_the_comparison(backups, stale):
    (backups.repository.directory / stale["id"] / "0/2").write_bytes(b"c")
    with pytest.raises(TaskError, match="the segment 2 is truncated"):
        backups.differing(stale, 2, 3)


def test_a_stored_disk_is_read_across_segments_and_holes_and_up_to_its_end(backups):
    backups.image.discard(1)
    stored = StoredDisk(backups.repository.directory / backups.save()["id"])
    assert stored.read(1, 2) == bytes(2)
    assert stored.read(2 * SEGMENT - 2, 4) == b"\0\0c\0"
    assert stored.read(SEGMENT - 1, SEGMENT + 2) == bytes(SEGMENT + 1) + b"c"
    assert stored.read(4 * SEGMENT - 1, 9) == b"\0"


def names_of_snapshots(backups):
    return [name for name in backups.image.contents() if name]


def test_only_the_old_snapshots_of_this_destination_are_removed(backups):
    for name in ("snapshot_monday", "zombie_meshctl-office_1", f"{PREFIX}old", f"{PREFIX}new"):
        newest = backups.image.snapshot(name)
    images.remove_snapshots(backups.repository, [backups.disk(newest) | {"keep": [newest]}], PREFIX)
    assert names_of_snapshots(backups) == ["snapshot_monday", "zombie_meshctl-office_1", f"{PREFIX}new"]


def test_the_survey_keeps_the_base_and_removes_what_interrupted_backups_have_left(backups):
    backups.save()
    backups.stored[str(backups.image.snapshot("snapshot_monday"))] = "restic9"
    backups.image.snapshot(f"{PREFIX}interrupted")
    backups.image.write({0: "A", 3: "D"})
    disk = backups.disk(backups.image.snapshot(f"{PREFIX}new"))
    assert images.survey_disks(backups.repository, [disk], PREFIX) == [{"estimate": 2 * SEGMENT}]
    assert names_of_snapshots(backups) == [f"{PREFIX}1", "snapshot_monday", f"{PREFIX}new"]


def test_the_survey_reads_only_the_object_map_and_keeps_no_snapshot_that_was_never_saved(backups):
    backups.image.snapshot(f"{PREFIX}interrupted")
    disk = backups.disk(backups.image.snapshot(f"{PREFIX}new"))
    assert images.survey_disks(backups.repository, [disk], PREFIX) == [{"estimate": 3 * SEGMENT}]
    assert names_of_snapshots(backups) == [f"{PREFIX}new"]
    assert not backups.image.has_asked_osds
