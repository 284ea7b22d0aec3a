"""The segments that are found in clones, in large objects and at the end of an image, and what that costs the OSDs."""

from meshctl.backup.worker import changes
from meshctl.backup.worker.changes import SEGMENT
from tests.unit.backup.fake_storage import Snapshot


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
