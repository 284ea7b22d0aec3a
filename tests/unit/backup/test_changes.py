"""A segment of a disk gets a new version whenever its content may differ, because restic skips all others."""

from meshctl.backup.worker import changes
from meshctl.backup.worker.changes import SEGMENT
from tests.unit.backup.fake_storage import Snapshot


def next_versions(image, base):
    before = dict.fromkeys(changes.data_segments(base), 1)
    return changes.updated_versions(image, before, changes.changed_segments(image, base, "base"), 2)


def test_overwritten_and_new_segments_get_the_new_version_and_discarded_ones_none():
    assert next_versions(Snapshot({0, 1, 5}, written={1, 5}), Snapshot({0, 1, 2})) == {0: 1, 1: 2, 5: 2}


def test_an_object_that_a_rollback_has_brought_back_is_read_although_nothing_was_written():
    assert next_versions(Snapshot({0, 3}), Snapshot({0})) == {0: 1, 3: 2}


def test_all_segments_of_a_large_object_change_together():
    image, base = (Snapshot({0, 1}, written, object_size=2 * SEGMENT, bytes=3 * SEGMENT) for written in ({0}, set()))
    assert next_versions(image, base) == {0: 2, 1: 2, 2: 1}


def test_a_resized_or_flattened_image_is_not_compared_with_its_base():
    base = Snapshot({0}, parent_overlap=SEGMENT)
    assert changes.is_comparable(Snapshot({0}, parent_overlap=SEGMENT), base)
    assert not changes.is_comparable(Snapshot({0}, parent_overlap=SEGMENT, bytes=9 * SEGMENT), base)
    assert not changes.is_comparable(Snapshot({0}), base)


class SparseSnapshot(Snapshot):
    """A snapshot in whose objects only the first 4 KiB were written."""

    def diff_iterate(self, offset, length, since, report, *, whole_object=False):
        def report_extent(start, size, exists):
            report(start, size if whole_object else 4096, exists)

        super().diff_iterate(offset, length, since, report_extent)


def test_the_estimate_leaves_out_the_unwritten_segments_of_large_objects():
    image = SparseSnapshot({0, 1, 3}, written={3}, object_size=8 * SEGMENT, bytes=32 * SEGMENT)
    assert [changes.estimate_bytes(image, base) for base in (None, "base")] == [3 * SEGMENT, SEGMENT]
