"""A segment of a disk gets a new version whenever its content may differ, because restic skips all others."""

from dataclasses import dataclass, field

from meshctl.backup.worker import changes
from meshctl.backup.worker.changes import SEGMENT


@dataclass
class Image:
    """An RBD snapshot. The OSDs report the objects that were `written` since the base, but no discarded one."""

    objects: set
    written: set = field(default_factory=set)
    object_size: int = SEGMENT
    segments: int = 8
    parent_overlap: int = 0

    def size(self):
        return self.segments * SEGMENT

    def overlap(self):
        return self.parent_overlap

    def stripe_count(self):
        return 1

    def stat(self):
        return {"obj_size": self.object_size}

    def diff_iterate(self, offset, length, since, report, **_how):
        for number in sorted(self.written if since else self.objects):
            start = max(offset, number * self.object_size)
            end = min(offset + length, (number + 1) * self.object_size)
            if start < end:
                report(start, end - start, True)


def next_versions(image, base):
    before = dict.fromkeys(changes.data_segments(base), 1)
    return changes.updated_versions(image, before, changes.changed_segments(image, base, "base"), 2)


def test_overwritten_and_new_segments_get_the_new_version_and_discarded_ones_none():
    assert next_versions(Image({0, 1, 5}, written={1, 5}), Image({0, 1, 2})) == {0: 1, 1: 2, 5: 2}


def test_an_object_that_a_rollback_has_brought_back_is_read_although_nothing_was_written():
    assert next_versions(Image({0, 3}), Image({0})) == {0: 1, 3: 2}


def test_all_segments_of_a_large_object_change_together():
    image, base = (Image({0, 1}, written, 2 * SEGMENT, segments=3) for written in ({0}, set()))
    assert next_versions(image, base) == {0: 2, 1: 2, 2: 1}


def test_a_resized_or_flattened_image_is_not_compared_with_its_base():
    base = Image({0}, parent_overlap=SEGMENT)
    assert changes.is_comparable(Image({0}, parent_overlap=SEGMENT), base)
    assert not changes.is_comparable(Image({0}, parent_overlap=SEGMENT, segments=9), base)
    assert not changes.is_comparable(Image({0}), base)


class SparseImage(Image):
    """An image in whose objects only the first 4 KiB were written."""

    def diff_iterate(self, offset, length, since, report, *, whole_object=False):
        def report_extent(start, size, exists):
            report(start, size if whole_object else 4096, exists)

        super().diff_iterate(offset, length, since, report_extent)


def test_the_estimate_leaves_out_the_unwritten_segments_of_large_objects():
    image = SparseImage({0, 1, 3}, written={3}, object_size=8 * SEGMENT, segments=32)
    assert [changes.estimate_bytes(image, base) for base in (None, "base")] == [3 * SEGMENT, SEGMENT]
