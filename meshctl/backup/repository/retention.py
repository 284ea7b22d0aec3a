"""Decide which backups are kept. Each guest counts by itself, so one that is no longer saved keeps its backups."""

from collections.abc import Collection, Sequence
from datetime import datetime

from meshctl.topology.timers import Retention

from .inventory import Inventory, Point, Snapshot

_PERIODS = {"last": "%Y%m%d%H%M%S", "days": "%Y%m%d", "weeks": "%G%V", "months": "%Y%m", "years": "%Y"}


def _retained(points: Sequence[Point], keep: Retention, now: datetime) -> list[Point]:
    """Return the newest backup in each of the last periods that have one. A wrong clock displaces no backup."""
    kept = [one for one in points if one.time > now]
    for name, period in _PERIODS.items():
        newest = {format(one.time, period): one for one in reversed(points) if one.time <= now}
        kept += list(newest.values())[::-1][: getattr(keep, name)]
    return kept


def surplus(inventory: Inventory, keep: Retention, now: datetime) -> list[Snapshot]:
    """Return the snapshots that no retained backup needs. Those of a backup that may still be resumed stay."""
    whole = [one for one in inventory.points if one.whole and one.complete]
    kept = [(point, list(point.guests)) for point in _retained(whole, keep, now)]
    kept += [(point, list(point.guests)) for point in inventory.points if point.whole][:1]
    for guest in inventory.guests:
        kept += [
            (one, [guest]) for one in _retained([one for one in inventory.points if guest in one.guests], keep, now)
        ]
    needed = {name for point, guests in kept for guest in guests for name in point.guests[guest]}
    needed |= {record.name for point, _ in kept for record in point.records}
    newest = next((one.stamp for one in whole if one.time <= now), "")
    unneeded = (one for one in inventory.tagged("run") if one.name not in needed)
    return [
        one for one in unneeded if one.value("record") or one.name in inventory.finished or one.value("run") < newest
    ]


def of_guests(inventory: Inventory, guests: Collection[str]) -> list[Snapshot]:
    """Return the snapshots that only these guests use."""
    uses = [(guest in guests, name) for one in inventory.points for guest in one.guests for name in one.guests[guest]]
    names = {name for own, name in uses if own} - {name for own, name in uses if not own}
    return [inventory.snapshots[name] for name in sorted(names)]
