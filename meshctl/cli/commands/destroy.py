# ruff: noqa: PLC0415  (imports happen where they are needed)
"""The `destroy` command, which deletes the cluster after the operator has typed its name."""

from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import TYPE_CHECKING

import click

from meshctl.cli.helptext import examples
from meshctl.cli.options import Options
from meshctl.cli.prompt.consent import confirm_by_name
from meshctl.cli.topology_path import topology_argument
from meshctl.cli.view.wrapping import echo_lines

if TYPE_CHECKING:
    from meshctl.topology import Topology

VERDICTS = (
    "everything that meshctl created was removed; the same hosts can be bootstrapped again",
    "the cluster was not removed completely",
)


@click.command(short_help="Delete the cluster and all its data.", epilog=examples("destroy"))
@topology_argument
@click.option("--yes", metavar="CLUSTER", help="Confirm with the cluster's name instead of being asked.")
@click.pass_obj
def destroy(options: Options, topology: Path, *, yes: str | None) -> int:
    """Destroy the cluster, including its instances, volumes and all data.

    The command lists what will be deleted and asks you to type the cluster's name. Packages stay installed, and nothing
    else on the hosts is changed. It is safe to run again after an interruption.
    """
    import asyncio

    from meshctl.cli import converge
    from meshctl.engine.discovery import roles_of
    from meshctl.operations.destroy import destroy_steps
    from meshctl.operations.operation import Steps
    from meshctl.topology import load

    loaded = load(topology)
    held = asyncio.run(_consent(options, loaded, yes))
    # The run is not recorded, because the history is deleted with the cluster.
    steps = Steps(destroy_steps(roles_of(loaded), loaded.nodes), {"holdings": held}, recorded=False)
    return converge.run(converge.Job("destroy", loaded, options, steps, verdicts=VERDICTS))


async def _consent(options: Options, topology: "Topology", yes: str | None) -> "Mapping[str, list[str]]":
    """Show and return what will be deleted on each host. Raises UsageError unless the operator confirms."""
    from meshctl.engine.discovery import roles_of
    from meshctl.operations.destroy import holdings
    from meshctl.operations.job import inspect_cluster

    async with inspect_cluster(options, topology) as cluster:
        held = await holdings(roles_of(topology), cluster)
        echo_lines(_show(topology, held), err=True)
        await confirm_by_name(topology.cluster, yes, f"destroy {topology.cluster}")
        return held


def _show(topology: "Topology", held: "Mapping[str, list[str]]") -> Iterator[str]:
    if not any(held.values()):
        yield f"The hosts have nothing that belongs to {topology.cluster}."
        return
    yield "This will permanently delete:"
    for name, what in held.items():
        yield f"  {name}"
        yield from (f"    {line}" for line in what or ["nothing"])
