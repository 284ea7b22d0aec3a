"""The checker's rules notice lost records and second writers, and accept what a crash may leave."""

import pytest

from tests.life.history import History, violations

MAC = "10:66:6a:00:00:01"
OLD, NEW = "aaaaaaaa", "bbbbbbbb"


def history_of(*reports):
    history = History()
    for report in reports:
        report_to(history, *report)
    return history


def report_to(history, boot, first, last):
    history.add(f"<13>Jan  1 00:00:00 record: {MAC} 10.0.0.2 {boot} root {first} {last}")


def disk(*runs):
    return "".join(f"{number} {boot}\n" for boot, first, last in runs for number in range(first, last + 1))


def found(history, content):
    return "; ".join(violations(history.writers_of(MAC, "root"), content))


def test_a_crash_may_leave_unreported_records_and_a_torn_one():
    history = history_of((OLD, 1, 3), (NEW, 6, 7))
    assert not found(history, f"{disk((OLD, 1, 5))}6 aaa\0\0\n{disk((NEW, 6, 8))}")


@pytest.mark.parametrize(
    ("reports", "content", "expected"),
    [
        ([(OLD, 1, 5)], disk((OLD, 1, 3)), f"2 acknowledged records of boot {OLD} are lost, from 4 to 5"),
        ([(OLD, 1, 5), (NEW, 1, 2)], disk((NEW, 1, 2)), f"5 acknowledged records of boot {OLD} are lost"),
        ([(OLD, 1, 4), (NEW, 4, 6)], disk((OLD, 1, 3), (NEW, 4, 6)), "have both acknowledged record 4"),
        ([(OLD, 1, 2), (NEW, 3, 4)], disk((OLD, 1, 2), (NEW, 3, 4), (OLD, 5, 5)), "different boots alternate"),
        ([(OLD, 1, 2), (NEW, 3, 4)], disk((OLD, 1, 3), (NEW, 3, 4)), f"record 3 of boot {NEW} follows record 3"),
    ],
    ids=["lost", "empty disk", "both acknowledged", "late write", "unreported write"],
)
def test_a_broken_promise_is_named(reports, content, expected):
    assert expected in found(history_of(*reports), content)


def test_a_late_report_takes_nothing_back():
    assert history_of((OLD, 1, 5), (OLD, 1, 3)).acknowledged() == 5


def test_a_restored_disk_needs_the_records_from_before_the_backup_and_no_others():
    history = history_of((OLD, 1, 3))
    snapshot = history.snapshot()
    report_to(history, OLD, 1, 8)
    history.roll_back(MAC, snapshot)
    report_to(history, OLD, 1, 9)
    report_to(history, NEW, 5, 6)
    assert not found(history, disk((OLD, 1, 4), (NEW, 5, 6)))
    assert "from 3 to 3" in found(history, disk((OLD, 1, 2), (NEW, 5, 6)))
