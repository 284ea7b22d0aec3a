"""The segments that are found in clones, in large objects and at the end of an image, and what that costs the OSDs."""

from dataclasses import dataclass, field

from meshctl.backup.worker import changes
from meshctl.backup.worker.changes import SEGMENT


@dataclass
class Snapshot:
    """An RBD snapshot. `asked` has each range for which librbd would ask the OSDs instead of the object map."""

    objects: set
    written: set = field(default_factory=set)
    inherited: set = field(default_factory=set)
    """The objects that a clone reads from its parent."""
    parent_overlap: int = 0
    object_size: int = SEGMENT
    bytes: int = 8 * SEGMENT
    asked: list = field(default_factory=list)

    def size(self):
        return self.bytes

    def overlap(self):
        return self.parent_overlap

    def stat(self):
        return {"obj_size": self.object_size}

    def diff_iterate(self, offset, length, since, report, *, whole_object=False, include_parent=True):
        assert (offset % SEGMENT, 0 < length <= self.bytes - offset) == (0, True)
        if not whole_object:
            self.asked.append((offset / SEGMENT, length / SEGMENT))
        existing = self.objects | self.inherited if include_parent else self.objects
        for number in sorted(self.written if since else existing):
            start = max(offset, number * self.object_size)
            end = min(offset + length, (number + 1) * self.object_size)
            if start < end:
                report(start, end - start, True)


def test_a_clone_has_the_data_of_its_parent_up_to_the_last_byte_of_the_overlap():
    assert changes.data_segments(Snapshot({5}, inherited={0, 2}, parent_overlap=2 * SEGMENT + 1)) == {0, 2, 5}


def test_an_object_that_a_clone_reads_from_its_parent_again_has_changed():
    rolled_back, base = Snapshot(set(), inherited={0, 1}), Snapshot({1}, inherited={0, 1})
    assert changes.changed_segments(rolled_back, base, "base") == {1}


def test_the_osds_are_asked_only_about_the_objects_of_both_snapshots_and_once_for_each_run():
    image = Snapshot({1, 2, 3, 5, 7})
    assert changes.changed_segments(image, Snapshot({0, 1, 2, 3, 7}), "base") == {0, 5}
    assert image.asked == [(1, 3), (7, 1)]


def test_no_segment_lies_behind_the_end_of_the_image():
    image, base = (Snapshot({1}, written, object_size=2 * SEGMENT, bytes=3 * SEGMENT) for written in ({1}, set()))
    assert changes.changed_segments(image, base, "base") == {2}
