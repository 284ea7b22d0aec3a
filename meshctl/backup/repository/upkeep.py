"""Check, repair and prune a repository. All of this works on a host and on the owner's machine."""

import shlex
from collections.abc import Sequence
from dataclasses import dataclass

from meshctl.backup.envelope import DamagedError
from meshctl.errors import HostError

from .inventory import IMAGES, Inventory, Snapshot, tags
from .keys import restic_version
from .workers import TaskError, Worker

_REPAIRS_PACKS = (0, 17)


@dataclass(frozen=True)
class Damage:
    """restic's message, the damaged packs, and the snapshots that need them or other missing data."""

    message: str
    packs: Sequence[str]
    snapshots: Sequence[Snapshot]

    def affected(self, inventory: Inventory) -> list[str]:
        """Describe the backups of each guest that cannot be restored."""
        names = {one.name for one in self.snapshots}
        found = {
            guest or "the images": [one for one in inventory.points if names.intersection(one.guests.get(guest, ()))]
            for guest in (*inventory.guests, IMAGES)
        }
        found["all guests"] = [one for one in inventory.points if names >= {record.name for record in one.records}]
        spans = {guest: dict.fromkeys(map(str, (points[-1], points[0]))) for guest, points in found.items() if points}
        return [f"{guest} ({' to '.join(span)})" for guest, span in spans.items()]

    def error(self, worker: Worker, inventory: Inventory) -> DamagedError:
        affected, repair = (
            ", ".join(self.affected(inventory)),
            f"meshctl repository repair {shlex.quote(str(worker.access))}",
        )
        advice = f"Check the destination's disks, run `{repair}`, and back up again."
        if self.snapshots and not self.packs and inventory.repairs:
            advice = f"Back up again. If the damage remains, `{repair} --forget` deletes those backups."
        effect = f"it affects the backups of {affected}" if affected else self.message
        return DamagedError(f"{worker.access} is damaged; {effect}", advice=advice)


async def find_damage(worker: Worker, inventory: Inventory, part: int = 0, parts: int = 1) -> Damage | None:
    """Read one of `parts` shares of the data. Damage that an earlier share has shown counts until it is repaired."""
    found = await worker.call("check_data", part=part, parts=parts)
    marked = {pack for one in inventory.tagged("damaged") for pack in one.values("damaged") if parts > 1}
    if not (found["error"] or marked):
        return None
    packs = sorted(marked.union(found["packs"]))
    if parts > 1 and (new := set(packs) - marked):
        await _mark(worker, inventory, [tag for pack in sorted(new) for tag in tags(damaged=pack)])
    snapshots = map(inventory.find, await worker.call("find_damaged", packs=packs, blobs=found["blobs"]))
    return Damage(found["error"] or "an earlier check has failed", packs, [one for one in snapshots if one])


async def _mark(worker: Worker, inventory: Inventory, marks: list[str]) -> None:
    await worker.store([*tags(cluster=inventory.cluster), *marks], "mark", " ".join(marks).encode())


async def repair_index(worker: Worker) -> None:
    """List the packs again, including those that an interrupted backup has uploaded."""
    await worker.restic(*(("repair", "index") if await restic_version(worker) >= (0, 16) else ("rebuild-index",)))


async def repair(worker: Worker, inventory: Inventory) -> Damage | None:
    """Remove damaged data, so that the next backup uploads it again. Return the damage that remains until then."""
    await restic_version(worker, _REPAIRS_PACKS)
    await worker.restic("unlock")
    if (found := await worker.call("check_data", part=0, parts=1))["error"]:
        if not found["packs"]:  # The index itself may be damaged.
            await repair_index(worker)
        await _mark(worker, inventory, tags(repair=inventory.repairs + 1))
        await worker.call("salvage_packs", packs=found["packs"])
        await repair_index(worker)
    await forget(worker, inventory.tagged("damaged"))
    return await find_damage(worker, await Inventory.read(worker)) if found["error"] else None


async def forget(worker: Worker, snapshots: Sequence[Snapshot]) -> None:
    """Delete snapshots. Raises HostError if the destination keeps them, which restic's exit code may not show."""
    if not snapshots:
        return
    advice = "If the destination is append-only, set `append_only: true`, and prune from a machine that may delete."
    try:
        await worker.restic("forget", *(one.id[:16] for one in snapshots))
    except TaskError as error:
        raise HostError(worker.name, error.message, advice=error.advice or advice) from None
    if {one.id for one in snapshots} & set((await worker.restic("list", "--no-lock", "snapshots")).decode().split()):
        raise HostError(worker.name, f"{worker.access} does not delete old backups", advice=advice)


async def prune(worker: Worker, snapshots: Sequence[Snapshot]) -> None:
    """Delete snapshots, and the data that no other one uses."""
    await worker.restic("unlock")
    await forget(worker, snapshots)
    await worker.restic("prune", "--quiet")
