"""Repair and prune a repository. All of this works on a host and on the owner's machine."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime

from meshctl.backup.envelope import DamagedError
from meshctl.errors import HostError

from .checking import Damage, find_damage, write_mark
from .inventory import Inventory, Snapshot, tags
from .keys import repair_index, restic_version
from .workers import TaskError, Worker

_REPAIRS_PACKS = (0, 17)
_MOVE_OUT = (
    "On the destination, check that its server may read them. If it may, move them out of the repository, or repair it "
    "there as restic:/DIRECTORY. Then run this command again."
)


@dataclass(frozen=True)
class Repaired:
    """The backups that are lost for good, and the damage that remains until a backup uploads the data again."""

    lost: Sequence[str]
    remaining: Damage | None
    set_aside: Sequence[str]
    """The new paths of the packs that the disk could not read."""


async def repair(worker: Worker) -> Repaired:
    """Remove damaged data, so that the next backup uploads it again."""
    await worker.restic("unlock")
    inventory = await Inventory.read(worker, cached=False)
    await _remove_unreadable_snapshots(worker, inventory.unreadable)
    lost = inventory.describe_backups(inventory.unreadable_names | inventory.recently_lost(datetime.now(UTC)))
    # restic would ask for each of these packs again for a quarter of an hour.
    aside = await _set_aside_unreadable_packs(worker, inventory.damaged_packs)
    found = await worker.call("check_data", part=0, parts=1, cached=False)
    if found["error"]:
        aside += await _set_aside_unreadable_packs(worker, found["packs"])
        await _remove_damaged_data(worker, inventory, found["packs"])
    await forget(worker, inventory.marks_of_damage)
    return Repaired(lost, await find_damage(worker, await Inventory.read(worker)) if found["error"] else None, aside)


async def _set_aside_unreadable_packs(worker: Worker, packs: Collection[str]) -> list[str]:
    if not (packs and worker.access.is_directory):
        return []
    return list(await worker.call("set_aside_unreadable_packs", packs=sorted(packs)))


async def _remove_unreadable_snapshots(worker: Worker, snapshots: Sequence[str]) -> None:
    """Delete the files themselves, because restic deletes only a snapshot that it can read."""
    if not snapshots:
        return
    if not worker.access.is_directory:
        files = ", ".join(f"snapshots/{one}" for one in snapshots)
        raise DamagedError(
            f"{worker.access} has files that restic can neither read nor delete: {files}",
            advice=_MOVE_OUT,
        )
    await worker.call("remove_damaged_snapshots", snapshots=snapshots)


async def _remove_damaged_data(worker: Worker, inventory: Inventory, packs: Sequence[str]) -> None:
    present = await worker.call("find_packs", packs=packs)
    if present:
        await restic_version(worker, _REPAIRS_PACKS)
    if not packs:  # The index itself may be damaged.
        await repair_index(worker)
    await write_mark(worker, inventory, tags(repair=inventory.repairs + 1))
    if present:
        await _salvage_packs(worker, present)
    await repair_index(worker)


async def _salvage_packs(worker: Worker, packs: Sequence[str]) -> None:
    """Raise DamagedError, which names the files, if restic gives up because the destination cannot read a pack."""
    try:
        await worker.call("salvage_packs", packs=packs)
    except TaskError as error:
        unreadable = [one for one in packs if f"Load(<data/{one[:8]}" in error.message]
        if not unreadable:
            raise
        files = ", ".join(f"data/{one[:2]}/{one}" for one in unreadable)
        raise DamagedError(f"{worker.access} has files that restic cannot read: {files}", advice=_MOVE_OUT) from error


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
