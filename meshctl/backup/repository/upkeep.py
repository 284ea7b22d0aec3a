"""Repair and prune a repository. All of this works on a host and on the owner's machine."""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime

from meshctl.backup.envelope import DamagedError
from meshctl.errors import HostError

from .checking import Damage, find_damage, write_mark
from .inventory import Inventory, Snapshot, tags
from .keys import repair_index, restic_version
from .workers import TaskError, Worker

_REPAIRS_PACKS = (0, 17)


@dataclass(frozen=True)
class Repaired:
    """The backups that are lost for good, and the damage that remains until a backup uploads the data again."""

    lost: Sequence[str]
    remaining: Damage | None


async def repair(worker: Worker) -> Repaired:
    """Remove damaged data, so that the next backup uploads it again."""
    await worker.restic("unlock")
    inventory = await Inventory.read(worker, cached=False)
    await _remove_unreadable_snapshots(worker, inventory.unreadable)
    lost = inventory.describe_backups(inventory.unreadable_names | inventory.recently_lost(datetime.now(UTC)))
    found = await worker.call("check_data", part=0, parts=1, cached=False)
    if found["error"]:
        await _remove_damaged_data(worker, inventory, found["packs"])
    await forget(worker, inventory.marks_of_damage)
    return Repaired(lost, await find_damage(worker, await Inventory.read(worker)) if found["error"] else None)


async def _remove_unreadable_snapshots(worker: Worker, snapshots: Sequence[str]) -> None:
    """Delete the files themselves, because restic deletes only a snapshot that it can read."""
    if not snapshots:
        return
    if not worker.access.is_directory:
        files = ", ".join(f"snapshots/{one}" for one in snapshots)
        raise DamagedError(
            f"{worker.access} has files that restic can neither read nor delete: {files}",
            advice="On the destination, check that its server may read them. If it may, move them out of the "
            "repository, or repair it there as restic:/DIRECTORY. Then run this command again.",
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
        await worker.call("salvage_packs", packs=present)
    await repair_index(worker)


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
