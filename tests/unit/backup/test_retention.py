"""Which backups a repository lists, chooses and keeps."""

from datetime import UTC, datetime, timedelta

import pytest

from meshctl.backup.repository.inventory import Inventory, Snapshot, parse_moment, record_tags, tags
from meshctl.backup.repository.retention import of_guests, surplus
from meshctl.errors import UsageError
from meshctl.topology.timers import Retention

NOW = datetime(2027, 6, 30, 12, tzinfo=UTC)


def backup(days_ago, *guests, whole=True, complete=True, recorded=True):
    """Return the snapshots of one run. The guest `idle` always has the same one."""
    stamp = f"{NOW - timedelta(days_ago):%Y%m%dT%H%M%SZ}"
    common, parts = tags(cluster="home", run=stamp), {one: [one + stamp * (one != "idle")] for one in guests}
    record = Snapshot(stamp, stamp, [*common, *record_tags(parts, whole=whole, complete=complete)])
    return [*(Snapshot(name, name, common) for (name,) in parts.values()), *[record] * recorded]


def inventory(*runs):
    return Inventory({one.name: one for run in reversed(runs) for one in run})


def pruned(found, **keep):
    return found.without(surplus(found, Retention(**keep), NOW))


def days(found, guest):
    return [f"{one.time:%y-%m-%d}" for one in found.points if guest in one.guests]


def test_each_period_keeps_its_last_backup():
    left = pruned(inventory(*(backup(age, "web") for age in range(400))), last=1, days=2, weeks=2, months=3, years=2)
    assert days(left, "web") == ["27-06-30", "27-06-29", "27-06-27", "27-05-31", "27-04-30", "26-12-31"]
    assert len(left.snapshots) == 12


def test_a_guest_that_is_no_longer_saved_keeps_its_backups_without_those_of_the_others():
    left = pruned(inventory(backup(9, "web", "a,b"), backup(8, "web", "a,b"), backup(1, "web")), last=1)
    assert (days(left, "a,b"), days(left, "web"), left.points[1].pruned) == (["27-06-22"], ["27-06-29"], ["web"])


def test_backups_of_one_guest_do_not_hollow_out_that_of_the_cluster():
    alone = (backup(age, "web", whole=False) for age in (3, 2, 1))
    left = pruned(inventory(backup(4, "web", "db"), *alone), last=1)
    assert (sorted(left.choose((), None).guests), days(left, "web")) == (["db", "web"], ["27-06-29", "27-06-26"])


def test_an_unchanged_disk_outlives_the_backup_that_wrote_it():
    assert days(pruned(inventory(backup(2, "idle"), backup(1, "idle")), last=1), "idle") == ["27-06-29"]


def test_an_interrupted_backup_does_not_count_and_stays_until_a_later_one_is_complete():
    runs = [backup(3, "web"), killed := backup(2, "web", recorded=False)]
    assert (pruned(inventory(*runs), last=1), days(inventory(*runs), "web")) == (inventory(*runs), ["27-06-27"])
    assert surplus(inventory(*runs, backup(1, "web")), Retention(), NOW) == killed


def test_a_backup_from_the_future_displaces_none():
    assert not surplus(inventory(backup(1, "web"), backup(-900, "web")), Retention(last=1), NOW)


def test_incomplete_backups_displace_no_complete_one():
    incomplete = (backup(age, "web", "db", complete=False) for age in (3, 2, 1))
    left = pruned(inventory(backup(4, "web", "db"), *incomplete), last=1)
    assert (days(left, "web"), days(left, "db")) == (["27-06-29", "27-06-26"], ["27-06-29", "27-06-26"])


def test_an_incomplete_backup_does_not_end_the_resumption_of_an_interrupted_one():
    found = inventory(backup(3, "web"), backup(2, "db", recorded=False), backup(1, "web", complete=False))
    assert not surplus(found, Retention(last=1), NOW)


def test_the_newest_backup_of_the_cluster_stays_whole_although_it_is_incomplete():
    found = inventory(backup(9, "web", "db", complete=False), backup(8, "web", whole=False))
    assert not surplus(found, Retention(last=1), NOW)


def test_forgetting_a_guest_keeps_the_others():
    found = inventory(backup(2, "web", "db"), backup(1, "web", "db"))
    assert found.without(of_guests(found, ["db"])).counts == {"web": 2}


def test_the_newest_backup_that_has_the_guest_is_chosen():
    found = inventory(backup(3, "web", "db"), backup(2, "web", "db"), backup(1, "web", complete=False))
    assert [found.choose([name], None).time.day for name in ("default/db", "web")] == [28, 29]
    assert [found.choose(["db"], parse_moment(at)).time.day for at in ("2027-06-28", "2027-06-28T13:00+02:00")] == [
        28,
        27,
    ]
    with pytest.raises(UsageError, match="oldest backup of db is that of 2027-06-27T12:00:00Z"):
        found.choose(["db"], parse_moment("2027-06-26"))
