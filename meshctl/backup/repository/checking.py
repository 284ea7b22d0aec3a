"""Find damage in a repository, and leave a mark in it, so that no later backup is reported as a success."""

import shlex
from collections.abc import Sequence
from dataclasses import dataclass, replace

from meshctl.backup.envelope import DamagedError

from .inventory import Inventory, Snapshot, tags
from .workers import TaskError, Worker

SMALLEST_SHARE = {"part": 0, "parts": 256}
"""The share of the data with which restic checks little more than the structure of a repository."""


@dataclass(frozen=True)
class Damage:
    """restic's message, the damaged packs, and the snapshots that need them or other missing data."""

    message: str
    packs: Sequence[str]
    snapshots: Sequence[Snapshot]
    unreadable: frozenset[str] = frozenset()
    """The names of the snapshots whose own files are damaged."""
    is_marked: bool = True

    def affected(self, inventory: Inventory) -> list[str]:
        """Describe the backups of each guest that need damaged files. A part of such a pack may still be intact."""
        return inventory.describe_backups(self.unreadable.union(one.name for one in self.snapshots))

    def error(self, worker: Worker, inventory: Inventory) -> DamagedError:
        repair = f"meshctl repository repair {shlex.quote(str(worker.access))}"
        advice = f"Check the destination's disks, run `{repair}`, and back up again."
        if self.snapshots and inventory.repairs and not (self.packs or self.unreadable):
            advice = f"Run `{repair}`, and back up again. If the damage remains, add --forget to delete those backups."
        if not self.is_marked:
            advice += " The damage could not be noted in the repository, so `backup` does not know about it."
        effect = self.message
        if affected := ", ".join(self.affected(inventory)):
            effect = f"it {'may affect' if self.packs else 'affects'} the backups of {affected}"
        return DamagedError(f"{worker.access} is damaged; {effect}", advice=advice)


async def find_damage(worker: Worker, inventory: Inventory, part: int = 0, parts: int = 1) -> Damage | None:
    """Read one of `parts` shares of the data. A pack that an earlier share has shown to be damaged still counts."""
    is_partial = parts > 1
    # Without the cache, all directories would be downloaded every night. It may hide damage that has been seen before.
    found = await worker.call("check_data", part=part, parts=parts, cached=is_partial and not inventory.marks_of_damage)
    unreadable = (await Inventory.read(worker, cached=False)).unreadable_names
    marked = inventory.damaged_packs if is_partial else set()
    if not (found["error"] or marked or unreadable):
        return None
    packs = sorted(marked.union(found["packs"]))
    snapshots = map(inventory.find, await worker.call("find_damaged", packs=packs, blobs=found["blobs"]))
    message = found["error"] or ("a snapshot cannot be read" if unreadable else "an earlier check has failed")
    return Damage(message, packs, [one for one in snapshots if one], unreadable)


async def check(worker: Worker, inventory: Inventory, part: int = 0, parts: int = 1) -> None:
    """Raise DamagedError for any damage, after marking it.

    A mark names the damaged packs. Every check finds other damage again, so its mark only says that one is needed.
    """
    damage = await find_damage(worker, inventory, part, parts)
    if not damage:
        return
    marks = [tag for pack in damage.packs if pack not in inventory.damaged_packs for tag in tags(damaged=pack)]
    if not (marks or inventory.marks_of_damage):
        marks = tags(suspect=1)
    try:
        if marks:
            await write_mark(worker, inventory, marks)
    except TaskError:  # The destination may be read-only or full, or its index unreadable.
        damage = replace(damage, is_marked=False)
    raise damage.error(worker, inventory)


async def write_mark(worker: Worker, inventory: Inventory, marks: list[str]) -> None:
    await worker.store([*tags(cluster=inventory.cluster), *marks], "mark", " ".join(marks).encode())
