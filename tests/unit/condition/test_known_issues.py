"""Each known issue has a test that expects it: on a real cluster, or with fakes if no lab can have the issue.

These tests read the other tests, and do not run them. They notice a new issue without a test, and a deleted test.
"""

from pathlib import Path

import pytest

from meshctl.condition.gather import known_issues
from tests.unit.condition.expectations import expected_strings

TESTS = Path(__file__).parents[2]
WITHOUT_CLUSTER = {"test_examination_alerts.py", "test_guest_alerts.py", "test_hardware_alerts.py"}
"""These files give samples to promtool."""
ON_FAKES_ALONE = {
    "failing-disk",  # the lab's disks have no SMART
    "hot-disk",  # the lab's disks have no SMART
    "worn-disk",  # the lab's disks have no SMART
    "mixed-cpu-vendors",  # the lab's hosts share one CPU
    "weak-cpu",  # the lab's hosts share one CPU
    "untested-incus",  # Debian has only the tested versions
    "system-disk-full",  # the lab's hosts share the machine's file system
    "nic-hangs",  # the lab has no Intel NIC
    "blocked-ceph-client",  # the lab's containers do not use the kernel's clients
    "share-mounted-soft",  # the lab's containers cannot mount NFS
    "fenced-host",  # needs a host whose disks stay open although its agent has killed the instances
}


def sources(*directories):
    paths = (path for directory in directories for path in (TESTS / directory).rglob("*.py"))
    return [path.read_text() for path in paths if path.name not in WITHOUT_CLUSTER and path != Path(__file__)]


def test_a_lab_test_expects_each_issue_that_a_lab_can_have():
    assert known_issues().keys() - expected_strings(sources("lab", "life", "faults")) == ON_FAKES_ALONE


def test_a_test_with_fakes_expects_each_other_issue():
    candidates = [text for text in sources("unit", "roles", "agent") if any(name in text for name in ON_FAKES_ALONE)]
    assert ON_FAKES_ALONE - expected_strings(candidates) == set()


@pytest.mark.parametrize(
    ("source", "counts"),
    [
        ('def test_a(lab): assert "full-osd" in issues(lab)', True),
        ('def find(lab): issue(lab, "full-osd")\ndef test_a(lab): find(lab)', True),
        ('CASES = {"full-osd": fill}\ndef test_a(lab): run(CASES)', True),
        ('def find(lab): issue(lab, "full-osd")\ndef test_a(lab): pass', False),
        ('def test_a(lab): pass  # "full-osd"', False),
        ('def test_a(lab): assert "full-osd" not in issues(lab)', False),
        ('def test_a(lab): assert findings(lab, "full-osd") == []', False),
        ('IGNORED = {"full-osd"}\ndef test_a(lab): run(IGNORED)', False),
    ],
    ids=["assertion", "step", "table", "unused step", "comment", "absence", "empty result", "list of names"],
)
def test_a_name_counts_only_where_a_test_expects_it(source, counts):
    assert ("full-osd" in expected_strings([source])) is counts
