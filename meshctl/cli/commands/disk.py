# ruff: noqa: PLC0415  (imports happen where they are needed)
"""The `disk replace` and `disk remove` commands."""

from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING

import click

from meshctl.cli.helptext import examples
from meshctl.cli.options import Group, Options
from meshctl.cli.prompt.consent import confirm_by_name
from meshctl.cli.prompt.wiping import disk_of, named_disks, wipe_option
from meshctl.cli.topology_path import topology_argument
from meshctl.cli.view.wrapping import echo, echo_lines
from meshctl.cli.virtual import refuse_vm_disks

if TYPE_CHECKING:
    from meshctl.contract.replacement import Place
    from meshctl.operations.disk import ReplaceDisk
    from meshctl.topology import Disk, Node, Topology


@click.group("disk", cls=Group, short_help="Replace or remove a disk.", epilog=examples("disk replace node2:/dev/sdb"))
def group() -> None:
    """Replace or remove a Ceph disk that is listed in the topology."""


@group.command(
    "replace", short_help="Replace a failed or failing disk.", epilog=examples("disk replace node2:/dev/sdb")
)
@topology_argument
@click.argument("name", metavar="NODE:DISK")
@click.option("--working", is_flag=True, help="Replace the disk even though it shows no sign of failure.")
@click.option("--yes", metavar="NODE:DISK", help="Confirm with the disk's name instead of being asked.")
@wipe_option
@click.pass_obj
def replace(
    options: Options, topology: Path, name: str, *, working: bool, yes: str | None, wipe: tuple[str, ...]
) -> int:
    """Take a disk's OSD out of service, and recreate the OSD with the same ID and data on a new disk.

    Write NODE:DISK as in the topology. If the new disk is already installed, one run is enough. If the old disk is
    still installed, it is taken out of service as soon as Ceph can run safely without it. Then swap the disks and run
    the same command again.

    The command refuses (exit code 6) if copies of data would be lost. It is safe to run again after an interruption.
    """
    import asyncio

    from meshctl.cli import converge
    from meshctl.engine.limits import Limits
    from meshctl.topology import load

    loaded = load(topology)
    node, disk = disk_of(loaded, name)
    disks = named_disks(loaded, wipe, Limits(nodes=frozenset({node.name})))
    operation = asyncio.run(_consent(options, loaded, (node, disk), disks, working=working, yes=yes))
    done = "is replaced" if operation.place.ready else "is out of service"
    verdicts = (f"{name} {'works' if operation.stays else done}", f"{name} has not been replaced yet")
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
    """Show the planned disk replacement and return the operation. Raises UsageError if the operator declines."""
    from meshctl.engine.discovery import roles_of
    from meshctl.operations.disk import ReplaceDisk, disk_state
    from meshctl.operations.job import inspect_cluster

    node, disk = which
    async with inspect_cluster(options, topology, wipe=wipe) as cluster:
        operation = ReplaceDisk(node, disk, await disk_state(roles_of(topology), node, disk, cluster), working)
        echo_lines(show(operation), err=True)
        await confirm_by_name(f"{node.name}:{disk.path}", yes, f"replace it in cluster {topology.cluster}", "disk")
        return operation


def show(operation: "ReplaceDisk") -> Iterator[str]:
    """Yield the lines that describe the planned disk replacement."""
    place, where = operation.place, f"{operation.node.name}:{operation.disk.path}"
    daemons = ", ".join(place.daemons)
    yield f"{daemons} at {where}: {place.old}"
    yield from (f"  {line}" for line in place.state)
    if operation.stays:
        yield f"The disk works, so {daemons} stays in service. To replace the disk anyway, pass --working."
        yield "If an earlier replacement of this disk was interrupted, meshctl will now finish that replacement."
        return
    yield from _steps(place, daemons)
    if operation.disk.vm:
        yield "The new OSD may get another number, and a new virtual machine."


def _steps(place: "Place", daemons: str) -> Iterator[str]:
    if place.ready:
        yield f"{daemons} will be recreated on the new disk, and Ceph will copy the data to it."
    else:
        yield f"{daemons} will be taken out of service. Then you can swap the disk."


@group.command(
    "remove",
    short_help="Move a disk's data elsewhere and remove the disk.",
    epilog=examples("disk remove node2:/dev/sdc"),
)
@topology_argument
@click.argument("name", metavar="NODE:DISK")
@click.option("--yes", metavar="NODE:DISK", help="Confirm with the disk's name instead of being asked.")
@click.pass_obj
def remove(options: Options, topology: Path, name: str, *, yes: str | None) -> int:
    """Move a disk's data to the other disks and remove its OSD. Afterwards, delete the disk from the topology.

    The disk is not erased. The command refuses (exit code 6) if the other disks are too few or too small for all
    replicas. It is safe to run again after an interruption.
    """
    import asyncio

    from meshctl.cli import converge
    from meshctl.operations.disk_removal import RemoveDisk
    from meshctl.topology import load

    loaded = load(topology)
    refuse_vm_disks(loaded, "disk remove")
    node, disk = disk_of(loaded, name)
    operation = RemoveDisk(node, disk, asyncio.run(_consent_to_removal(options, loaded, node, disk, yes)))
    verdicts = (f"{name} is removed", f"{name} has not been removed yet")
    return converge.run(converge.Job("disk remove", loaded, options, operation, f" {name}", verdicts))


async def _consent_to_removal(
    options: Options, topology: "Topology", node: "Node", disk: "Disk", yes: str | None
) -> "Place":
    from meshctl.operations.disk_removal import removal_state
    from meshctl.operations.job import inspect_cluster

    async with inspect_cluster(options, topology) as cluster:
        place, name = await removal_state(node, disk, cluster), f"{node.name}:{disk.path}"
        echo("\n  ".join([f"{', '.join(place.daemons) or 'no OSD'} at {name}: {place.old}", *place.state]), err=True)
        await confirm_by_name(name, yes, f"remove it from cluster {topology.cluster}", "disk")
        return place
