# ruff: noqa: PLC0415  (imports happen where they are needed)
"""`add`: one more host for a running cluster."""

from pathlib import Path
from typing import TYPE_CHECKING

import click

from meshctl.cli.commands.replace import host_key_option, matching
from meshctl.cli.options import Options, named, node_argument, topology_argument
from meshctl.cli.prompt.consent import ask, yes_option
from meshctl.cli.prompt.wiping import named_disks, wipe_option

if TYPE_CHECKING:
    from meshctl.topology import Node, Topology


@click.command(short_help="Add one more host to a running cluster.")
@topology_argument
@node_argument
@yes_option
@host_key_option
@wipe_option
@click.pass_obj
def add(options: Options, topology: Path, node: str, *, yes: bool, host_key: str | None, wipe: tuple[str, ...]) -> int:
    """Add a host of the topology to the running cluster.

    The topology already has the node and its cables. All other nodes are a running cluster, whose gates have to pass
    first. Then all hosts are converged, one layer after the other.
    """
    import asyncio

    from meshctl.cli import converge
    from meshctl.engine.limits import Limits
    from meshctl.operations.add import AddHost
    from meshctl.topology import load

    loaded = load(topology)
    chosen = named(loaded, node)
    disks = named_disks(loaded, wipe, Limits(nodes=frozenset({node})))
    if not yes:
        ask(options, loaded, f"Add {node} to")
    asyncio.run(_accept_host_key(options, loaded, chosen, host_key))
    verdicts = (f"{node} is a host of {loaded.cluster}", f"{node} is not added yet")
    return converge.run(converge.Job("add", loaded, options, AddHost(chosen), f" {node}", verdicts, wipe=disks))


async def _accept_host_key(options: Options, topology: "Topology", node: "Node", host_key: str | None) -> None:
    """Connect to all hosts once, and ask about the new one's SSH host key."""
    from meshctl.cli.reach import connected

    state = options.state(topology)
    state.ensure()
    renewed, confirm = frozenset({node.name}), matching(host_key)
    async with connected(topology, options, state, accept_new=False, renewed=renewed, confirm=confirm):
        pass
