# ruff: noqa: PLC0415  (imports happen where they are needed)
"""`disk replace` and `disk remove`: show the disk and its OSDs, ask, and run."""

from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING

import click

from meshctl.cli.options import Group, Options, topology_argument
from meshctl.cli.prompt.consent import confirm_by_name
from meshctl.cli.prompt.wiping import disk_of, named_disks, wipe_option
from meshctl.cli.virtual import refuse_vm_disks

if TYPE_CHECKING:
    from meshctl.contract.replacement import Place
    from meshctl.operations.disk import ReplaceDisk
    from meshctl.topology import Disk, Node, Topology


@click.group("disk", cls=Group, short_help="Replace or remove a disk.")
def group() -> None:
    """Disks of the topology."""


@group.command("replace", short_help="Replace a disk that has failed or will.")
@topology_argument
@click.argument("name", metavar="NODE:DISK")
@click.option("--working", is_flag=True, help="Replace it although nothing shows that it fails.")
@click.option("--yes", metavar="NODE:DISK", help="Don't ask: replace this disk.")
@wipe_option
@click.pass_obj
def replace(
    options: Options, topology: Path, name: str, *, working: bool, yes: str | None, wipe: tuple[str, ...]
) -> int:
    """Take a disk's OSD out of service, and let the new disk in its place have its number and its data.

    NODE:DISK is as in the topology. With the new disk in place already, one run does it all. An old one that is still
    there is taken out of service first, once Ceph can do without it; then exchange it, and run the same command again.
    Refused (exit code 6) while copies of data would be lost. Safe to run again after an interruption.
    """
    import asyncio

    from meshctl.cli import converge
    from meshctl.engine.limits import Limits
    from meshctl.topology import load

    loaded = load(topology)
    refuse_vm_disks(loaded, "disk replace")
    node, disk = disk_of(loaded, name)
    disks = named_disks(loaded, wipe, Limits(nodes=frozenset({node.name})))
    operation = asyncio.run(_consent(options, loaded, (node, disk), disks, working=working, yes=yes))
    done = "is replaced" if operation.place.ready else "is out of service"
    verdicts = (f"{name} {'works' if operation.stays else done}", f"{name} is not replaced yet")
    return converge.run(converge.Job("disk replace", loaded, options, operation, f" {name}", verdicts, wipe=disks))


async def _consent(
    options: Options,
    topology: "Topology",
    which: "tuple[Node, Disk]",
    wipe: frozenset[tuple[str, str]],
    *,
    working: bool,
    yes: str | None,
) -> "ReplaceDisk":
    """What would be done. Raises UsageError unless the operator has named the disk."""
    from meshctl.cli.converge import looking
    from meshctl.engine.discovery import roles_of
    from meshctl.operations.disk import ReplaceDisk, place

    node, disk = which
    async with looking(options, topology, wipe=wipe) as cluster:
        operation = ReplaceDisk(node, disk, await place(roles_of(topology), node, disk, cluster), working)
        click.echo("\n".join(show(operation)), err=True)
        await confirm_by_name(f"{node.name}:{disk.path}", yes, "continue", "disk")
        return operation


def show(operation: "ReplaceDisk") -> Iterator[str]:
    """What is about to happen, for people."""
    place, where = operation.place, f"{operation.node.name}:{operation.disk.path}"
    daemons = ", ".join(place.daemons)
    yield f"{daemons} at {where}: {place.old}"
    yield from (f"  {line}" for line in place.state)
    if operation.stays:
        yield f"{daemons} stays, and what an interrupted run left is finished. To replace the disk: --working"
        return
    yield from _steps(place, daemons)


def _steps(place: "Place", daemons: str) -> Iterator[str]:
    if place.ready:
        yield f"The new disk gets {daemons} with all data, which Ceph copies again."
    else:
        yield f"{daemons} is taken out of service. Then you can exchange the disk."


@group.command("remove", short_help="Remove a disk for good, after moving its data.")
@topology_argument
@click.argument("name", metavar="NODE:DISK")
@click.option("--yes", metavar="NODE:DISK", help="Don't ask: remove this disk.")
@click.pass_obj
def remove(options: Options, topology: Path, name: str, *, yes: str | None) -> int:
    """Let Ceph copy a disk's data to the other disks, then remove its OSD. Afterwards, delete it from the topology.

    Refused (exit code 6) when the other disks are too few or too small for all copies. The disk is not erased. Safe to
    run again after an interruption.
    """
    import asyncio

    from meshctl.cli import converge
    from meshctl.operations.disk_removal import RemoveDisk
    from meshctl.topology import load

    loaded = load(topology)
    refuse_vm_disks(loaded, "disk remove")
    node, disk = disk_of(loaded, name)
    operation = RemoveDisk(node, disk, asyncio.run(_consent_to_removal(options, loaded, node, disk, yes)))
    verdicts = (f"{name} is removed", f"{name} is not removed yet")
    return converge.run(converge.Job("disk remove", loaded, options, operation, f" {name}", verdicts))


async def _consent_to_removal(
    options: Options, topology: "Topology", node: "Node", disk: "Disk", yes: str | None
) -> "Place":
    from meshctl.cli.converge import looking
    from meshctl.operations.disk_removal import leaving

    async with looking(options, topology) as cluster:
        place, name = await leaving(node, disk, cluster), f"{node.name}:{disk.path}"
        click.echo(
            "\n  ".join([f"{', '.join(place.daemons) or 'nothing'} at {name}: {place.old}", *place.state]), err=True
        )
        await confirm_by_name(name, yes, "remove it", "disk")
        return place
