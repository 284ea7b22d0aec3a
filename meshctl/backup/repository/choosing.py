"""Choose the backup that a command reads: the newest one that can do what was asked. None is passed over in silence."""

from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path

from meshctl.backup.envelope import DamagedError
from meshctl.backup.incus import catalog

from .inventory import IMAGES, Inventory, Point
from .stored import Stored, open_point
from .workers import Worker


@dataclass(frozen=True)
class Choice:
    """The guests in `--only` and the time in `--at`. `say` shows a line to the owner."""

    inventory: Inventory
    names: Collection[str]
    until: datetime | None
    say: Callable[[str], object]
    now: datetime = field(default_factory=lambda: datetime.now(UTC))

    async def open_for_reading(self, worker: Worker, identity: Path | None) -> Stored:
        """Open the backup from which files are extracted. Raises DamagedError if the wanted one is lost."""
        point = self._candidates()[0]
        self._explain(point)
        return await open_point(worker, self.inventory, identity, point)

    async def open_for_restoring(self, worker: Worker, identity: Path | None) -> Stored:
        """Open the newest backup from which a cluster can be restored. Otherwise the newest still has the topology."""
        candidates, unusable = self._candidates(), {}
        for point in candidates:
            saved = await open_point(worker, self.inventory, identity, point)
            if not (reason := _why_not_restorable(saved, candidates)):
                break
            unusable[point.stamp] = f"note: the backup of {point} is not used, because {reason}"
        else:
            saved, unusable = await open_point(worker, self.inventory, identity, candidates[0]), {}
        self._explain(saved.point)
        for note in unusable.values():
            self.say(note)
        self.say(f"using the backup of {saved.point}")
        self._name_newer_guests(saved.point, unusable)
        self._name_complete_backup(saved, candidates)
        return saved

    def _candidates(self) -> list[Point]:
        return self.inventory.candidates(self.names, self.until, self.now)

    def _explain(self, chosen: Point) -> None:
        if not self.until:
            self._name_future_backups(chosen)
        for guest in sorted(self.inventory.known_guests(self.names)):
            self._refuse_stand_in(guest, chosen)

    def _name_future_backups(self, chosen: Point) -> None:
        for point in self._candidates():
            if point.is_in_future(self.now):
                effect = "Check this machine's clock." if point is chosen else f"Only --at={point} selects it."
                self.say(f"warning: the backup of {point} is dated in the future. {effect}")

    def _refuse_stand_in(self, guest: str, chosen: Point) -> None:
        """Refuse an older backup in place of the guest's newest, or of the very one that `--at` names."""
        lost = self.inventory.last_record_of(guest, self.until or self.now)
        if not lost or guest in lost.guests or lost.time < chosen.time:
            return
        message = f"the backup of {lost} no longer has {guest}"
        if self.until in {None, lost.time}:
            advice = f"Its data was deleted or is damaged. --at={chosen} selects the last backup that has it."
            raise DamagedError(message, advice=advice)
        self.say(f"note: {message}")

    def _name_newer_guests(self, chosen: Point, unusable: Collection[str]) -> None:
        if self.until:
            return
        newer: set[str] = set()
        for point in self.inventory.points:
            if point.time > chosen.time and point.stamp not in unusable and not point.is_in_future(self.now):
                newer.update(point.guests.keys() - {IMAGES})
        if self.names:
            newer &= self.inventory.known_guests(self.names)
        if newer:
            listed = ", ".join(sorted(newer))
            self.say(f"note: these have a newer backup, which --only selects for one at a time: {listed}")

    def _name_complete_backup(self, saved: Stored, candidates: Sequence[Point]) -> None:
        if self.names or not saved.contents.missing:
            return
        complete = next((point for point in candidates if point.complete and not point.pruned), None)
        other = f"--at={complete} selects the newest complete one" if complete else "no earlier one is complete"
        self.say(f"note: this backup is incomplete; {other}")


def _has_guests(point: Point) -> bool:
    return bool(point.guests.keys() - {IMAGES})


def _why_not_restorable(saved: Stored, candidates: Sequence[Point]) -> str:
    """Recognise the record of a cluster that had lost Incus or Ceph when the backup ran."""
    if catalog.FILE not in saved.files:
        return "Incus could not list its instances"
    if not saved.point.complete and not _has_guests(saved.point) and any(map(_has_guests, candidates)):
        return "it has failed for every guest"
    return ""
