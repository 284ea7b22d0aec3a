# ruff: noqa: PLC0415  (imports happen where they are needed)
"""The `add` command, which joins a host to a running cluster."""

from pathlib import Path
from typing import TYPE_CHECKING

import click

from meshctl.cli.commands.replace import host_key_check, host_key_option
from meshctl.cli.helptext import examples
from meshctl.cli.options import Options, node_argument, node_named
from meshctl.cli.prompt.consent import ask, must_ask, yes_option
from meshctl.cli.prompt.wiping import named_disks, wipe_option
from meshctl.cli.topology_path import topology_argument

if TYPE_CHECKING:
    from meshctl.topology import Node, Topology


@click.command(short_help="Add a host to a running cluster.", epilog=examples("add node4"))
@topology_argument
@node_argument
@yes_option
@host_key_option
@wipe_option
@click.pass_obj
def add(options: Options, topology: Path, node: str, *, yes: bool, host_key: str | None, wipe: tuple[str, ...]) -> int:
    """Add a host to the running cluster.

    Add the node and its cables to the topology first. All other nodes must form a running cluster that passes its
    health checks. The command then configures the new host and updates the existing hosts.
    """
    import asyncio

    from meshctl.cli import converge
    from meshctl.engine.limits import Limits
    from meshctl.operations.add import AddHost
    from meshctl.topology import load

    loaded = load(topology)
    chosen = node_named(loaded, node)
    disks = named_disks(loaded, wipe, Limits(nodes=frozenset({node})))
    asking = must_ask(options, yes=yes)
    asyncio.run(_accept_host_key(options, loaded, chosen, host_key))
    if asking:
        asyncio.run(_check(options, loaded, chosen, disks))
        ask(options, loaded, f"Add {node} to")
    verdicts = (f"{node} is a host of {loaded.cluster}", f"{node} has not been added yet")
    return converge.run(converge.Job("add", loaded, options, AddHost(chosen), f" {node}", verdicts, wipe=disks))


async def _accept_host_key(options: Options, topology: "Topology", node: "Node", host_key: str | None) -> None:
    """Connect to all hosts once, so that the operator can confirm the new host's SSH host key."""
    from meshctl.operations.connection import connect_all_hosts

    state = options.state(topology)
    state.ensure()
    renewed, confirm = frozenset({node.name}), host_key_check(host_key)
    async with connect_all_hosts(topology, options, state, accept_new=False, renewed=renewed, confirm=confirm):
        pass


async def _check(options: Options, topology: "Topology", node: "Node", wipe: frozenset[tuple[str, str]]) -> None:
    """Raise the errors for which the run would reject the new host."""
    from meshctl.engine.discovery import roles_of
    from meshctl.operations.job import inspect_cluster
    from meshctl.operations.membership import check_new_host

    async with inspect_cluster(options, topology, wipe=wipe) as cluster:
        await check_new_host(roles_of(topology), node, cluster)
