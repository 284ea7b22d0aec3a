# ruff: noqa: PLC0415  (imports happen where they are needed)
"""The `instance` commands, which do what a bootstrap never does to an instance."""

from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from meshctl.cli.commands.instance_import import import_
from meshctl.cli.helptext import examples
from meshctl.cli.options import Group, Options
from meshctl.cli.prompt.consent import ask, confirm_by_name, yes_option
from meshctl.cli.topology_path import topology_argument
from meshctl.cli.view.wrapping import echo

if TYPE_CHECKING:
    from meshctl.topology import Topology
    from meshctl.topology.instances import Entry

_name_argument = click.argument("name", metavar="[PROJECT/]NAME")


@click.group(
    "instance",
    cls=Group,
    short_help="Import, restart or delete an instance.",
    epilog=examples("instance restart web"),
)
def group() -> None:
    """Import, restart or delete a container or virtual machine. To create one, add it to `incus.instances`.

    Incus does everything else, as in `incus list`, `incus start NAME` and `incus exec NAME -- sh`. Run these commands
    on a host, or on any machine after `meshctl access`.
    """


group.add_command(import_)


@group.command(short_help="Restart an instance to apply its entry.", epilog=examples("instance restart web"))
@topology_argument
@_name_argument
@yes_option
@click.pass_obj
def restart(options: Options, topology: Path, name: str, *, yes: bool) -> int:
    """Shut an instance down, apply the changes in its entry that need a restart, and start it again.

    If the entry has a `port`, the command waits until that port answers. A file system of the instance that has become
    read-only is checked before the start. The instance needs no entry, and a minority of the hosts may be down.
    """
    import asyncio

    from meshctl.cli import converge
    from meshctl.errors import UsageError
    from meshctl.operations.instance import ChangeInstance, configured_entry, restart_instance
    from meshctl.topology import load
    from meshctl.topology.instances import Entry, Instance

    loaded = load(topology)
    if (entry := configured_entry(loaded, name)) is None:
        entry = Entry(name, Instance())
        asyncio.run(_find(options, loaded, entry))
    if not entry.section.running:
        raise UsageError(f"{entry} has `running: false`", advice="Run bootstrap to apply its entry.")
    if not yes:
        ask(options, loaded, f"Restart {entry} in")
    operation, verdicts = (
        ChangeInstance("restart", entry, restart_instance),
        (f"{entry} is restarted", f"restarting {entry} failed"),
    )
    return converge.run(
        converge.Job("instance restart", loaded, options, operation, f" {entry}", verdicts, majority=True)
    )


@group.command(short_help="Delete an instance and its root disk.", epilog=examples("instance delete web"))
@topology_argument
@_name_argument
@click.option("--yes", metavar="[PROJECT/]NAME", help="Confirm with the instance's name instead of being asked.")
@click.pass_obj
def delete(options: Options, topology: Path, name: str, *, yes: str | None) -> int:
    """Delete an instance with its root disk and snapshots. Its additional disks are kept.

    If the topology still has the instance's entry, the next bootstrap creates a new instance with those disks.
    """
    import asyncio

    from meshctl.cli import converge
    from meshctl.operations.instance import ChangeInstance, delete_instance
    from meshctl.topology import load
    from meshctl.topology.instances import Entry, Instance

    loaded, entry = load(topology), Entry(name, Instance())
    asyncio.run(_confirm_deletion(options, loaded, entry, yes))
    operation, verdicts = (
        ChangeInstance("delete", entry, delete_instance),
        (f"{entry} is deleted", f"{entry} is not deleted"),
    )
    return converge.run(
        converge.Job("instance delete", loaded, options, operation, f" {entry}", verdicts, majority=True)
    )


async def _find(options: Options, topology: "Topology", entry: "Entry") -> Any:
    from meshctl.operations.instance import find_instance
    from meshctl.operations.job import inspect_cluster

    async with inspect_cluster(options, topology, some=True) as cluster:
        return await find_instance(cluster, entry)


async def _confirm_deletion(options: Options, topology: "Topology", entry: "Entry", yes: str | None) -> None:
    from meshctl.operations.instance import configured_entry

    instance = await _find(options, topology, entry)
    state = f"{instance['status'].lower()} on {instance['location']}"
    echo(f"{entry} is {state}. Its root disk and its snapshots will be lost.", err=True)
    if configured_entry(topology, str(entry)):
        echo("The topology still has its entry, so the next bootstrap will create a new instance.", err=True)
    await confirm_by_name(entry.key, yes, f"delete it from cluster {topology.cluster}", "instance")
