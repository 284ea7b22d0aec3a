"""Decide which backups are kept. Each guest counts by itself, so one that is no longer saved keeps its backups.

Each rule returns the names of the snapshots that it needs. A snapshot is deleted only if no rule needs it.
"""

from collections.abc import Collection, Iterable, Sequence
from datetime import datetime, timedelta

from meshctl.topology.timers import Retention

from .identities import series_by_identity
from .inventory import Inventory, Point, Snapshot

_PERIODS = {"last": "%Y%m%d%H%M%S", "days": "%Y%m%d", "weeks": "%G%V", "months": "%Y%m", "years": "%Y"}
"""For each key of `keep`, a format that is equal for all times in one period."""
_MANUAL_DAYS = 2
"""The fewest days for which a manual backup stays, so that any of yesterday is still there."""


def surplus(inventory: Inventory, keep: Retention, now: datetime, within: timedelta = timedelta()) -> list[Snapshot]:
    """Return the snapshots that no rule needs. Those that belong to no run, such as marks of damage, always stay."""
    inventory.require_readable()
    needed = _retained_backups_of_the_cluster(inventory, keep, now)
    needed |= _newest_backup_of_the_cluster(inventory, now)
    needed |= _retained_backups_of_each_guest(inventory, keep, now)
    needed |= _recent_manual_backups(inventory, keep, now)
    needed |= _everything_since(inventory, now - within)
    needed |= _uploads_that_may_be_resumed(inventory, now)
    return [snapshot for snapshot in inventory.tagged("run") if snapshot.name not in needed]


def _retained_backups_of_the_cluster(inventory: Inventory, keep: Retention, now: datetime) -> set[str]:
    """Keep complete backups of the whole cluster with all their guests. An incomplete one displaces none of them."""
    needed = set()
    for point in _retained(_complete_backups(inventory), keep, now):
        needed |= _snapshots_of(point, point.guests)
    return needed


def _newest_backup_of_the_cluster(inventory: Inventory, now: datetime) -> set[str]:
    """Keep the newest backup of the whole cluster, even if it is incomplete."""
    for point in inventory.points:
        if point.whole and point.time <= now:
            return _snapshots_of(point, point.guests)
    return set()


def _retained_backups_of_each_guest(inventory: Inventory, keep: Retention, now: datetime) -> set[str]:
    """Keep the backups of each guest, whatever has become of the other guests in them.

    A guest that was created again under its name is another guest, and displaces no backup of the deleted one.
    """
    needed = set()
    for guest in inventory.guests:
        for series in series_by_identity(inventory, guest):
            for point in _retained(series, keep, now):
                needed |= _snapshots_of(point, [guest])
    return needed


def _recent_manual_backups(inventory: Inventory, keep: Retention, now: datetime) -> set[str]:
    """Keep each manual backup for as long as daily ones are kept, although its day may have a later backup."""
    oldest = now - timedelta(days=max(keep.days, _MANUAL_DAYS))
    needed = set()
    for point in inventory.points:
        if point.manual and point.time > oldest:
            needed |= _snapshots_of(point, point.guests)
    return needed


def _everything_since(inventory: Inventory, oldest: datetime) -> set[str]:
    """Keep all that is newer than a time, with the data that it names. That includes all that is dated in the future.

    Each snapshot counts by itself, so that nothing that a compromised host adds can displace it.
    """
    needed = set()
    for snapshot in inventory.tagged("run"):
        if datetime.fromisoformat(snapshot.value("run")) > oldest:
            needed.add(snapshot.name)
            needed.update(part.partition(":")[0] for part in snapshot.values("part"))
    return needed


def _uploads_that_may_be_resumed(inventory: Inventory, now: datetime) -> set[str]:
    """Keep the snapshots that no record names, until a later backup of the cluster is complete."""
    last_complete = max((point.stamp for point in _complete_backups(inventory) if point.time <= now), default="")
    needed = set()
    for snapshot in inventory.tagged("run"):
        is_recorded = snapshot.value("record") or snapshot.name in inventory.finished
        if not is_recorded and snapshot.value("run") >= last_complete:
            needed.add(snapshot.name)
    return needed


def _complete_backups(inventory: Inventory) -> list[Point]:
    return [point for point in inventory.points if point.whole and point.complete]


def _snapshots_of(point: Point, guests: Iterable[str]) -> set[str]:
    """Return the names of the records of a backup, and of the snapshots that it has of these guests."""
    names = {record.name for record in point.records}
    for guest in guests:
        names.update(point.guests[guest])
    return names


def _retained(series: Sequence[Point], keep: Retention, now: datetime) -> list[Point]:
    """Apply `keep` to a series, newest first. A backup that is dated in the future displaces none."""
    retained = []
    past = [point for point in series if point.time <= now]
    for key, period in _PERIODS.items():
        retained += _last_of_each_period(past, period)[: getattr(keep, key)]
    return retained


def _last_of_each_period(series: Sequence[Point], period: str) -> list[Point]:
    last: dict[str, Point] = {}
    for point in series:
        last.setdefault(format(point.time, period), point)
    return list(last.values())


def of_guests(inventory: Inventory, guests: Collection[str], until: datetime | None = None) -> list[Snapshot]:
    """Return the snapshots that only the backups of these guests use, or only their backups up to a time."""
    inventory.require_readable()
    own: set[str] = set()
    others: set[str] = set()
    for point in inventory.points:
        for guest, names in point.guests.items():
            if guest in guests and (until is None or point.time <= until):
                own.update(names)
            else:
                others.update(names)
    return [inventory.snapshots[name] for name in sorted(own - others)]


def holders_of(inventory: Inventory, volume: str) -> list[str]:
    """Return the instances whose backups include a volume, which therefore cannot be deleted by itself."""
    holders = set()
    for point in inventory.points:
        for guest, names in point.guests.items():
            if volume in point.guests and set(point.guests[volume]) < set(names):
                holders.add(guest)
    return sorted(holders)
