# ruff: noqa: PLC0415  (imports happen where they are needed)
"""The `repository` commands, which list, prune and repair the backups in a restic repository."""

import sys
from collections.abc import Sequence
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import TYPE_CHECKING

import click

from meshctl.cli.backup_options import in_repository, moment, retention
from meshctl.cli.helptext import examples
from meshctl.cli.options import Group, Options
from meshctl.cli.prompt.consent import DECLINED
from meshctl.cli.topology_path import future_topology_argument
from meshctl.cli.view.output import counted, emit_json, one_line
from meshctl.cli.view.tables import columns, table
from meshctl.cli.view.wrapping import echo

if TYPE_CHECKING:
    from meshctl.backup.repository.inventory import Inventory, Snapshot
    from meshctl.backup.repository.workers import Worker
    from meshctl.topology import Topology
    from meshctl.topology.timers import Retention

KEEP_WITHIN = 30
"""The days in which the owner can notice that a compromised host displaces real backups by adding empty ones."""

_repository_argument = click.argument("place", metavar="REPOSITORY")
_yes_option = click.option("--yes", is_flag=True, help="Do not ask for confirmation before deleting backups.")


@click.group(
    "repository",
    cls=Group,
    short_help="List, prune or repair the backups in a repository.",
    epilog=examples("repository list restic:/mnt/nas/home"),
)
def group() -> None:
    """Work on a restic repository with your age key. restic runs on this machine if it can, and otherwise on a host."""


def _load(topology: Path) -> "Topology | None":
    from meshctl.topology import load

    return load(topology) if topology.exists() else None


def _known_guests(inventory: "Inventory", given: Sequence[str]) -> list[str]:
    from meshctl.errors import UsageError

    names = [name.removeprefix("default/") for name in given]
    if unknown := [name for name in names if name not in inventory.guests]:
        raise UsageError(
            f"there is no backup of {unknown[0]}", advice=f"There are: {', '.join(inventory.guests) or 'none'}."
        )
    return names


@group.command("list", short_help="List the backups.", epilog=examples("repository list restic:/mnt/nas/home web"))
@future_topology_argument
@_repository_argument
@click.argument("name", metavar="[NAME]", default="")
@click.pass_obj
def list_backups(options: Options, topology: Path, place: str, name: str) -> int:
    """List the guests in a repository, or the backups of the guest NAME. `--at` accepts the times that are shown."""

    async def read(_worker: "Worker", inventory: "Inventory") -> "Inventory":
        return inventory

    inventory = in_repository(options, _load(topology), place, read)
    if inventory.unreadable or inventory.marks_of_damage:
        echo("warning: the repository is damaged; `meshctl repository repair` names what is lost", err=True)
    names = _known_guests(inventory, [name] if name else [])
    points = [one for one in inventory.points if one.guests.keys() >= {*names}]
    if options.json:
        facts = ((one, sorted(filter(None, one.guests))) for one in points)
        listed = [{"at": str(one), "whole": one.whole, "complete": one.complete, "guests": own} for one, own in facts]
        emit_json("repository-list", {"ok": True, "backups": listed})
    elif name:
        click.echo(_backups_of(inventory, names[0]))
    else:
        click.echo(_table(inventory) if points else "The repository has no backup yet.")
    return 0


def _backups_of(inventory: "Inventory", guest: str) -> str:
    from meshctl.agent.sizes import format_size
    from meshctl.backup.repository.identities import series_by_identity

    rows = []
    for number, series in enumerate(series_by_identity(inventory, guest)):
        for point in series:
            on_disks = inventory.bytes_on_disks(point, guest)
            scope = "with the cluster" if point.whole else "alone"
            remark = "an earlier guest of this name" if number else ""
            rows.append([str(point), scope, format_size(on_disks) if on_disks else "", remark])
    return columns(rows, "")


def _table(inventory: "Inventory") -> str:
    series = {"(whole cluster)": [one for one in inventory.points if one.whole and one.complete and not one.pruned]}
    series |= {name: [one for one in inventory.points if name in one.guests] for name in inventory.guests}
    rows = [[one_line(name), str(len(own)), str(own[-1]), str(own[0])] for name, own in series.items() if own]
    return table([["GUEST", "BACKUPS", "OLDEST", "NEWEST"], *rows], "")


@group.command(
    short_help="Delete old backups.", epilog=examples("repository prune restic:/mnt/nas/home --keep days=7,months=12")
)
@future_topology_argument
@_repository_argument
@click.option("--keep", type=retention, metavar="N|PERIOD=N,…", help="The backups to keep (default: the topology's).")
@click.option(
    "--keep-within",
    type=click.IntRange(0, 100000),
    metavar="DAYS",
    help=f"Also keep every backup of the last DAYS days (default: {KEEP_WITHIN}), even if newer ones displace it.",
)
@click.option(
    "--forget", multiple=True, metavar="NAME", help="Instead, delete all backups of this guest; may be repeated."
)
@click.option(
    "--at", type=moment, metavar="DATE", help="With --forget, delete only the backups up to this day or time."
)
@_yes_option
@click.pass_obj
def prune(
    options: Options,
    topology: Path,
    place: str,
    *,
    keep: "int | Retention | None",
    keep_within: int | None,
    forget: tuple[str, ...],
    at: datetime | None,
    yes: bool,
) -> int:
    """Delete the backups that are no longer retained, and free their space. Each guest's backups count separately."""
    from meshctl.backup.repository.access import configured
    from meshctl.backup.repository.retention import surplus
    from meshctl.errors import UsageError
    from meshctl.topology.timers import Retention

    timer = configured(loaded := _load(topology), place)
    policy = keep or (timer.keep if timer and not forget else None)
    if bool(policy) == bool(forget):
        raise UsageError("either --keep or --forget is needed", advice="For example, add --keep days=7,months=12.")
    if (at and not forget) or (keep_within is not None and forget):
        raise UsageError("--at belongs to --forget, and --keep-within to --keep", advice="Omit the other option.")
    within = timedelta(days=KEEP_WITHIN if keep_within is None else keep_within)

    async def delete(worker: "Worker", inventory: "Inventory") -> dict[str, int]:
        if policy:
            snapshots = surplus(inventory, Retention.of(policy), datetime.now(UTC), within)
        else:
            snapshots = _forgotten(inventory, _known_guests(inventory, forget), at)
        return await _delete(worker, inventory, snapshots, yes=yes)

    deleted = in_repository(options, loaded, place, delete)
    if options.json:
        emit_json("repository-prune", {"ok": True, "deleted": deleted})
    else:
        echo(f"{place}: deleted {counted(sum(deleted.values()), 'backup')} of {counted(len(deleted), 'guest')}")
        if policy and keep_within is None:
            echo(f"note: all backups of the last {KEEP_WITHIN} days are kept; --keep-within changes that", err=True)
    return 0


def _forgotten(inventory: "Inventory", guests: Sequence[str], until: datetime | None) -> "list[Snapshot]":
    """Return the snapshots that `--forget` deletes. Raises UsageError if instances hold all backups of a volume."""
    from meshctl.backup.repository.retention import holders_of, of_guests
    from meshctl.errors import UsageError

    rest = inventory.without(snapshots := of_guests(inventory, guests, until))
    for guest in guests:
        if holders := holders_of(rest, guest):
            message = f"backups of {guest} are part of those of {', '.join(holders)}"
            if rest.counts[guest] == inventory.counts[guest]:
                raise UsageError(message, advice=f"To delete both, add --forget {' --forget '.join(holders)}.")
            echo(f"note: the remaining {message}", err=True)
    return snapshots


async def _delete(
    worker: "Worker", inventory: "Inventory", snapshots: "Sequence[Snapshot]", *, yes: bool
) -> dict[str, int]:
    """Show what would remain, ask, and return the number of deleted backups of each guest."""
    from meshctl.backup.repository import upkeep
    from meshctl.cli.prompt.asking import typed_line
    from meshctl.errors import UsageError

    deleted = inventory.counts - (rest := inventory.without(snapshots)).counts
    if deleted and not yes:
        click.echo(f"These backups would remain:\n{_table(rest)}", err=True)
        if not sys.stdin.isatty():
            raise UsageError("there is no terminal to ask for confirmation", advice="Pass --yes.")
        click.echo(
            f"Delete {counted(deleted.total(), 'backup')} of {counted(len(deleted), 'guest')}? [y/N]: ",
            err=True,
            nl=False,
        )
        if (await typed_line()).strip().lower() not in {"y", "yes"}:
            raise UsageError(DECLINED)
    await upkeep.prune(worker, snapshots)
    return dict(deleted)


@group.command(short_help="Remove damaged data.", epilog=examples("repository repair restic:/mnt/nas/home"))
@future_topology_argument
@_repository_argument
@click.option("--forget", is_flag=True, help="Also delete the backups that lack data. Try a new backup first.")
@_yes_option
@click.pass_obj
def repair(options: Options, topology: Path, place: str, *, forget: bool, yes: bool) -> int:
    """Read the whole repository, and remove the data that is damaged. A lost `config` or key file is put back.

    The next backup reads all disks again, and uploads what is missing. That also heals the earlier backups, as far as
    the guests still have the same data. A damaged file of data needs restic 0.17.
    """
    from meshctl.backup.envelope import DamagedError
    from meshctl.backup.repository import upkeep
    from meshctl.backup.repository.inventory import Inventory

    async def run(worker: "Worker", _inventory: "Inventory") -> tuple[Sequence[str], Sequence[str]]:
        repaired = await upkeep.repair(worker)
        for file in repaired.set_aside:
            echo(f"note: the disk cannot read a file, which is renamed to {file}; check that disk", err=True)
        if not (damage := repaired.remaining):
            return repaired.lost, []
        inventory = await Inventory.read(worker)
        if not damage.snapshots:
            advice = "Follow the guide at https://restic.readthedocs.io/en/stable/077_troubleshooting.html."
            raise DamagedError(f"{place} is still damaged: {damage.message}", advice=advice)
        if forget:
            await _delete(worker, inventory, damage.snapshots, yes=yes)
            return repaired.lost, []
        return repaired.lost, damage.affected(inventory)

    lost, lacking = in_repository(options, _load(topology), place, run, repairs=True)
    if options.json:
        emit_json("repository-repair", {"ok": True, "lacking": [*lost, *lacking]})
        return 0
    if lost:
        echo(f"These backups are lost, so back up again: {', '.join(lost)}")
    if lacking:
        echo(f"The damaged data is removed. Back up again, because these backups lack it: {', '.join(lacking)}")
    else:
        echo(f"All {'other ' if lost else ''}backups in {place} are intact.")
    return 0
