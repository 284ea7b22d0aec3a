"""Which backups a repository lists, chooses and keeps."""

from datetime import UTC, datetime, timedelta

import pytest

from meshctl.backup.repository.inventory import Inventory, Snapshot, parse_moment, record_tags, tags
from meshctl.backup.repository.retention import holders_of, of_guests, surplus
from meshctl.errors import UsageError
from meshctl.topology.timers import Retention

NOW = datetime(2027, 6, 30, 12, tzinfo=UTC)


def backup(days_ago, *guests, whole=True, complete=True, recorded=True, manual=False, own_tags=None):
    """Return the snapshots of one run. The guest `idle` always has the same one. `own_tags` has tags by guest."""
    stamp = f"{NOW - timedelta(days_ago):%Y%m%dT%H%M%SZ}"
    common, parts = tags(cluster="home", run=stamp), {one: [one + stamp * (one != "idle")] for one in guests}
    snapshots = [Snapshot(name, name, [*common, *(own_tags or {}).get(one, ())]) for one, (name,) in parts.items()]
    if "volume" in parts:  # It is attached to the first guest.
        parts[guests[0]] = [*parts[guests[0]], *parts["volume"]]
    if recorded:
        marks = record_tags(parts, whole=whole, complete=complete, manual=manual)
        snapshots.append(Snapshot(stamp, stamp, [*common, *marks]))
    return snapshots


def disk(name, image_id, layer=1):
    return tags(disk=name, source=f"fsid.2.{image_id}.{layer}")


def export(created=None):
    source = tags(source="exports/default/instance/web")
    return [*source, *tags(created=created)] if created else source


def inventory(*runs):
    return Inventory({one.name: one for run in reversed(runs) for one in run})


def pruned(found, within=0, **keep):
    return found.without(surplus(found, Retention(**keep), NOW, timedelta(within)))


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
    assert (sorted(left.candidates((), None, NOW)[0].guests), days(left, "web")) == (
        ["db", "web"],
        ["27-06-29", "27-06-26"],
    )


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


@pytest.mark.parametrize(
    ("deleted", "recreated"),
    [(disk("container_web", "a"), disk("container_web", "b")), (export("May"), export("June"))],
)
def test_a_recreated_guest_displaces_no_backup_of_the_deleted_one(deleted, recreated):
    earlier = (backup(age, "web", own_tags={"web": deleted}) for age in (9, 8, 7))
    later = (backup(age, "web", own_tags={"web": recreated}) for age in (3, 2, 1))
    left = pruned(inventory(*earlier, *later), last=2)
    assert days(left, "web") == ["27-06-29", "27-06-28", "27-06-23", "27-06-22"]
    assert days(left.without(of_guests(left, ["web"], NOW - timedelta(7))), "web") == ["27-06-29", "27-06-28"]


def test_an_instance_is_known_by_its_own_disk_and_not_by_its_volume():
    def run(age, instance_id, volume_id):
        own = {"web": disk("container_web", instance_id, age), "volume": disk("custom_default_volume", volume_id, age)}
        return backup(age, "web", "volume", own_tags=own)

    left = pruned(inventory(run(4, "a", "x"), run(3, "a", "y"), run(2, "b", "y"), run(1, "b", "y")), last=1)
    assert (days(left, "web"), days(left, "volume")[-1]) == (["27-06-29", "27-06-27"], "27-06-26")


def test_an_export_of_0_4_0_is_taken_for_the_present_guest():
    found = inventory(backup(2, "web", own_tags={"web": export()}), backup(1, "web", own_tags={"web": export("May")}))
    assert days(pruned(found, last=1), "web") == ["27-06-29"]


@pytest.mark.parametrize("how", [{"whole": False}, {"manual": True}])
@pytest.mark.parametrize(
    ("age", "keep", "stays"),
    [(1.9, {}, True), (2.1, {}, False), (13.9, {"days": 14}, True), (14.1, {"days": 14}, False)],
)
def test_a_backup_before_a_risky_change_outlives_a_later_one_of_its_day(how, age, keep, stays):
    before_change = backup(age, "web", **how)
    found = inventory(before_change, backup(age - 0.01, "web"), backup(0.5, "web"))
    assert (before_change[0].name in pruned(found, last=1, **keep).snapshots) == stays


def test_no_flood_of_backups_displaces_those_within_a_duration():
    real = [backup(age, "web", "idle") for age in (40, 29, 20)]
    flood = [backup(age - 0.01, "web") for age in (29, 20, 1)]
    left = pruned(inventory(*real, *flood), within=30, last=1, days=7)
    assert all(snapshot.name in left.snapshots for run in real[1:] for snapshot in run)
    assert days(pruned(inventory(*real), within=30, last=1), "web") == ["27-06-10", "27-06-01"]


@pytest.mark.parametrize("has_old_record", [True, False])
def test_a_second_record_with_the_same_time_hides_no_data_within_the_duration(has_old_record):
    old, recent = backup(40, "idle", recorded=has_old_record), backup(20, "idle")
    other = Snapshot("other", "other", [tag for tag in recent[-1].tags if not tag.startswith("part=")])
    found = Inventory({one.name: one for one in (other, *old, recent[-1], *backup(1, "web"))})
    assert {"idle", recent[-1].name} <= pruned(found, within=30, last=1).snapshots.keys()


def test_a_backup_from_the_future_does_not_take_the_place_of_the_newest_of_the_cluster():
    runs = backup(9, "web", "db", complete=False), backup(8, "web", whole=False), backup(-9, "web", complete=False)
    assert not surplus(inventory(*runs), Retention(last=1), NOW)


def test_a_backup_of_this_very_second_is_not_in_the_future():
    older = backup(1, "web", complete=False)
    assert surplus(inventory(older, backup(0, "web", complete=False)), Retention(last=1), NOW) == older
    killed = backup(1, "web", recorded=False)
    assert surplus(inventory(killed, backup(0, "web")), Retention(), NOW) == killed


def test_a_scheduled_backup_gives_way_to_a_later_one_of_its_day():
    morning = backup(1.1, "web")
    assert surplus(inventory(morning, backup(1, "web")), Retention(last=1, days=14), NOW) == morning


@pytest.mark.parametrize("later", [backup(-9, "db"), backup(1, "db", whole=False)], ids=["future", "one guest"])
def test_only_a_past_backup_of_the_cluster_ends_the_resumption_of_an_interrupted_one(later):
    assert not surplus(inventory(backup(3, "web"), backup(2, "web", recorded=False), later), Retention(last=1), NOW)


def test_an_upload_of_the_last_complete_run_stays_although_its_record_does_not_name_it():
    assert not surplus(inventory(backup(1, "web"), backup(1, "db", recorded=False)), Retention(last=1), NOW)


def test_recorded_backups_are_deleted_although_none_is_complete():
    older = backup(2, "web", complete=False)
    assert surplus(inventory(older, backup(1, "web", complete=False)), Retention(last=1), NOW) == older


def test_a_backup_without_an_identity_neither_splits_a_guest_nor_joins_two():
    def run(age, created):
        return backup(age, "web", own_tags={"web": export(created)})

    assert days(pruned(inventory(run(3, "May"), run(2, "May"), run(1, None)), last=1), "web") == ["27-06-29"]
    assert days(pruned(inventory(run(3, "May"), run(2, None), run(1, "May")), last=1), "web") == ["27-06-29"]
    left = pruned(inventory(run(3, "May"), run(2, None), run(1, "June")), last=1)
    assert days(left, "web") == ["27-06-29", "27-06-27"]


def test_an_exported_instance_is_known_by_its_own_export_and_not_by_its_volume():
    def run(age, volume_id):
        return backup(age, "web", "volume", own_tags={"web": export("May"), "volume": disk("custom_volume", volume_id)})

    assert days(pruned(inventory(run(2, "x"), run(1, "y")), last=1), "web") == ["27-06-29"]


def test_a_volume_is_held_only_by_the_instances_that_were_saved_with_it():
    found = inventory(backup(2, "db"), backup(1, "web", "db", "volume"))
    assert (holders_of(found, "volume"), holders_of(found, "db")) == (["web"], [])


def test_forgetting_a_guest_keeps_the_others():
    found = inventory(backup(2, "web", "db"), backup(1, "web", "db"))
    assert found.without(of_guests(found, ["db"])).counts == {"web": 2}


def test_the_newest_backup_that_has_the_guest_is_chosen():
    found = inventory(backup(3, "web", "db"), backup(2, "web", "db"), backup(1, "web", complete=False))

    def chosen_day(name, at=None):
        return found.candidates([name], at and parse_moment(at), NOW)[0].time.day

    assert (chosen_day("default/db"), chosen_day("web")) == (28, 29)
    assert (chosen_day("db", "2027-06-28"), chosen_day("db", "2027-06-28T13:00+02:00")) == (28, 27)
    with pytest.raises(UsageError, match="oldest backup of db is that of 2027-06-27T12:00:00Z"):
        chosen_day("db", "2027-06-26")
