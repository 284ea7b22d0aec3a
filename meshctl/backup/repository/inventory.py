"""List the backups in a repository from the tags of its snapshots, which needs neither its index nor its data.

A backup counts only once its record exists. That is a snapshot with the configuration, whose tags name the snapshots of
each guest that was saved whole. A guest is an instance with its volumes, a volume, a CephFS or a bucket.
"""

import re
from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from collections.abc import Set as AbstractSet
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from functools import cached_property
from urllib.parse import quote, unquote

from meshctl.backup.envelope import DamagedError
from meshctl.errors import UsageError

from .workers import Worker

FORMAT = "1"
IMAGES = ""
"""The name under which a record lists the images of Incus, which belong to no guest."""
_SHORT = 16
_CLOCKS = timedelta(hours=1)
"""The time by which the clock of the machine that reads a backup may be behind that of the cluster."""


@dataclass(frozen=True)
class Snapshot:
    """A restic snapshot. A copy in another repository has another `id`, but the same `name`."""

    id: str
    name: str
    tags: Sequence[str]

    def values(self, key: str) -> list[str]:
        return [unquote(tag[len(key) + 1 :]) for tag in self.tags if tag.startswith(f"{key}=")]

    def value(self, key: str) -> str:
        return next(iter(self.values(key)), "")


def tags(**values: object) -> list[str]:
    return [f"{key}={quote(str(value), '/:@')}" for key, value in values.items()]


def record_tags(guests: Mapping[str, Iterable[str]], *, whole: bool, complete: bool, manual: bool = False) -> list[str]:
    flags = {"whole": whole, "complete": complete, "manual": manual}
    parts = (tag for guest, names in guests.items() for name in names for tag in tags(part=f"{name}:{guest}"))
    return [*tags(record=FORMAT), *(flag for flag, is_set in flags.items() if is_set), *parts]


@dataclass(frozen=True)
class Point:
    """One backup. `guests` has the snapshots of each guest whose data is still in the repository."""

    stamp: str
    records: Sequence[Snapshot]
    guests: Mapping[str, Sequence[str]]
    whole: bool
    """Whether it is a backup of the cluster, and not only of some guests."""
    complete: bool
    parts: Mapping[str, Sequence[str]]
    """The snapshots of each guest that it has saved, whether or not they still exist."""

    @property
    def pruned(self) -> list[str]:
        """The guests that it had, but whose data is gone."""
        return sorted(self.parts.keys() - self.guests.keys())

    @property
    def time(self) -> datetime:
        return datetime.fromisoformat(self.stamp)

    @property
    def manual(self) -> bool:
        """Whether the owner ran it without `--keep`, as before a risky change. A timer never saves only some guests."""
        return not self.whole or "manual" in self.records[0].tags

    def is_in_future(self, now: datetime) -> bool:
        return self.time > now + _CLOCKS

    def __str__(self) -> str:
        return f"{self.time:%Y-%m-%dT%H:%M:%SZ}"


@dataclass(frozen=True)
class Inventory:
    """The snapshots that meshctl has written, by name, oldest first."""

    snapshots: Mapping[str, Snapshot]
    unreadable: Sequence[str] = ()
    """The ids of the snapshots whose files restic cannot read."""

    @classmethod
    async def read(cls, worker: Worker, cluster: str = "", *, cached: bool = True) -> "Inventory":
        """Raise UsageError if the repository belongs to another cluster or to a later meshctl."""
        listed, unreadable = await worker.call("list_snapshots", cached=cached)
        found = (Snapshot(one["id"], one.get("original", one["id"])[:_SHORT], one.get("tags", ())) for one in listed)
        inventory = cls({one.name: one for one in found if one.value("cluster")}, unreadable)
        if cluster and inventory.cluster not in {"", cluster}:
            message = f"{worker.access} has the backups of {inventory.cluster}, not of {cluster}"
            raise UsageError(message, advice="Give each cluster a repository of its own.")
        if any(one.value("record") != FORMAT for one in inventory.tagged("record")):
            raise UsageError(f"{worker.access} was written by a later meshctl", advice="Install that version.")
        return inventory

    @property
    def cluster(self) -> str:
        return next((one.value("cluster") for one in self.snapshots.values()), "")

    @property
    def repairs(self) -> int:
        """The number of repairs. A snapshot from before the last one may lack data, so no backup builds on it."""
        return len(self.tagged("repair"))

    @property
    def damaged_packs(self) -> set[str]:
        """The packs that a check has found to be damaged since the last repair."""
        return {pack for mark in self.tagged("damaged") for pack in mark.values("damaged")}

    @property
    def marks_of_damage(self) -> list[Snapshot]:
        return [*self.tagged("damaged"), *self.tagged("suspect")]

    @property
    def unreadable_names(self) -> frozenset[str]:
        return frozenset(one[:_SHORT] for one in self.unreadable)

    def require_readable(self) -> None:
        """Raise DamagedError if a snapshot cannot be read. It may be a record, whose data would seem to be unused."""
        if self.unreadable:
            message = f"nothing is deleted, because the snapshot {self.unreadable[0][:8]} cannot be read"
            raise DamagedError(message, advice="Run `meshctl repository repair`.")

    def tagged(self, key: str) -> list[Snapshot]:
        return [one for one in self.snapshots.values() if one.value(key)]

    def find(self, prefix: str) -> Snapshot | None:
        """Return the newest snapshot whose id begins like this. restic 0.14 reports only eight digits."""
        return next((one for one in reversed([*self.snapshots.values()]) if one.id.startswith(prefix)), None)

    @cached_property
    def points(self) -> list[Point]:
        """The backups, newest first."""
        records = defaultdict(list)
        for one in self.tagged("record"):
            records[one.value("run")].append(one)
        return [self._point(stamp, records[stamp]) for stamp in sorted(records, reverse=True)]

    def _point(self, stamp: str, records: Sequence[Snapshot]) -> Point:
        guests = defaultdict(list)
        for name, _, guest in (part.partition(":") for part in records[0].values("part")):
            guests[guest].append(name)
        present = {guest: names for guest, names in guests.items() if all(name in self.snapshots for name in names)}
        return Point(
            stamp,
            records,
            present,
            "whole" in records[0].tags,
            "complete" in records[0].tags,
            dict(guests),
        )

    @cached_property
    def finished(self) -> set[str]:
        """The snapshots that a record names."""
        return {part.partition(":")[0] for one in self.tagged("record") for part in one.values("part")}

    @property
    def counts(self) -> Counter[str]:
        """The number of backups of each guest."""
        return Counter(guest for point in self.points for guest in point.guests if guest != IMAGES)

    @property
    def guests(self) -> list[str]:
        return sorted(self.counts)

    def bytes_on_disks(self, point: Point, guest: str) -> int:
        """Return the size of the data on a guest's RBD images in a backup, without their snapshots."""
        disks = (self.snapshots[name] for name in point.guests[guest])
        return sum(int(one.value("bytes") or 0) for one in disks if "@" not in one.value("disk"))

    def without(self, snapshots: Iterable[Snapshot]) -> "Inventory":
        names = {one.name for one in snapshots}
        return Inventory({name: one for name, one in self.snapshots.items() if name not in names}, self.unreadable)

    def known_guests(self, names: Iterable[str]) -> set[str]:
        """Return the guests that have a backup, of those that the owner has named."""
        return {name.removeprefix("default/").partition("@")[0] for name in names}.intersection(self.guests)

    def last_record_of(self, guest: str, until: datetime) -> Point | None:
        """Return the newest backup that has saved a guest up to a time, whether or not it still has the data."""
        saved = (point for point in self.points if guest in point.parts)
        return next((point for point in saved if point.time <= until), None)

    def recently_lost(self, now: datetime) -> frozenset[str]:
        """Return the missing snapshots of the newest backup of the cluster, and of later backups of single guests.

        Retention deletes none of these. In an older backup, a lost snapshot cannot be told from a pruned one.
        """
        lost: set[str] = set()
        for point in self.points:
            if point.time > now:
                continue
            for guest in point.pruned:
                if point.whole or (guest in self.guests and self.last_record_of(guest, now) is point):
                    lost.update(name for name in point.parts[guest] if name not in self.snapshots)
            if point.whole:
                break
        return frozenset(lost)

    def describe_backups(self, snapshots: AbstractSet[str]) -> list[str]:
        """Name each guest whose backups need one of these snapshots, with the first and the last time."""
        needing: dict[str, list[Point]] = defaultdict(list)
        for point in self.points:
            for guest, names in point.parts.items():
                if not snapshots.isdisjoint(names):
                    needing[guest or "the images"].append(point)
            if all(record.name in snapshots for record in point.records):
                needing["all guests"].append(point)
        spans = {guest: dict.fromkeys(map(str, (points[-1], points[0]))) for guest, points in sorted(needing.items())}
        return [f"{guest} ({' to '.join(span)})" for guest, span in spans.items()]

    def candidates(self, names: Collection[str], until: datetime | None, now: datetime) -> list[Point]:
        """Return the backups that have these guests, or of the whole cluster. Raises UsageError if there is none.

        The newest comes first. Without `until`, those that a wrong clock has dated in the future come last.
        """
        wanted = self.known_guests(names)
        fitting = [one for one in self.points if (wanted <= one.guests.keys() if wanted else one.whole)]
        if until:
            found = [one for one in fitting if one.time <= until]
        else:
            found = sorted(fitting, key=lambda one: one.is_in_future(now))
        if found:
            return found
        what = " and ".join(sorted(wanted)) or "the whole cluster"
        message = (
            f"the oldest backup of {what} is that of {fitting[-1]}" if fitting else f"there is no backup of {what}"
        )
        raise UsageError(message, advice="`meshctl repository list` shows the backups of each guest.")


def parse_moment(text: str) -> datetime:
    """Return the end of a day or minute, in UTC unless it has an offset. Raises ValueError for other text."""
    if not (found := re.fullmatch(r"(\d{4}-\d\d-\d\d)(?:[T ](\d\d:\d\d)(:\d\d)?(Z|[+-]\d\d:\d\d)?)?", text)):
        raise ValueError("a date like 2027-01-31 or 2027-01-31T14:30 expected")
    day, minute, second, zone = found.groups()
    return datetime.fromisoformat(f"{day}T{minute or '23:59'}{second or ':59'}{zone or 'Z'}").astimezone(UTC)
