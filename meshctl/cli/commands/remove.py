# ruff: noqa: PLC0415  (imports happen where they are needed)
"""The `remove` command, which drains a host and removes it from the cluster."""

from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import TYPE_CHECKING

import click

from meshctl.cli.commands.replace import by_role
from meshctl.cli.helptext import examples
from meshctl.cli.options import Options, node_argument, node_named
from meshctl.cli.prompt.consent import confirm_by_name
from meshctl.cli.topology_path import topology_argument
from meshctl.cli.view.wrapping import echo_lines
from meshctl.cli.virtual import refuse_vm_disks

if TYPE_CHECKING:
    from meshctl.contract.cluster import Cluster
    from meshctl.errors import HostError
    from meshctl.operations.remove import RemoveHost
    from meshctl.topology import Node, Topology


@click.command(short_help="Drain a host and remove it from the cluster.", epilog=examples("remove node4"))
@topology_argument
@node_argument
@click.option("--yes", metavar="NODE", help="Confirm with the node's name instead of being asked.")
@click.pass_obj
def remove(options: Options, topology: Path, node: str, *, yes: str | None) -> int:
    """Move data and instances off a host, remove it from the cluster, and delete what meshctl created on it.

    Keep the node in the topology until the command has finished. A host that is down is removed from the cluster
    without being cleaned up.

    The command refuses (exit code 6) if a quorum or copies of data would be at risk, if instances cannot move, or if
    the host is running but unreachable from this machine. It is safe to run again after an interruption.
    """
    import asyncio

    from meshctl.cli import converge
    from meshctl.topology import load

    loaded = load(topology)
    refuse_vm_disks(loaded, "remove")
    operation = asyncio.run(_consent(options, loaded, node_named(loaded, node), yes))
    verdicts = (f"{node} is removed from {loaded.cluster}", f"{node} has not been removed yet")
    return converge.run(converge.Job("remove", loaded, options, operation, f" {node}", verdicts, some=True))


async def _consent(options: Options, topology: "Topology", node: "Node", yes: str | None) -> "RemoveHost":
    """Show the planned removal and return the operation. Raises UsageError if the operator declines."""
    from meshctl.engine.discovery import roles_of
    from meshctl.operations.membership import host_resources, stale_members
    from meshctl.operations.remove import RemoveHost

    roles = roles_of(topology)
    async with _cluster_for_removal(options, topology, node) as (cluster, missing):
        holds = {} if missing else await host_resources(roles, node, cluster)
        found = RemoveHost(node, holds, await stale_members(roles, node, cluster), missing)
        echo_lines(show(topology, found), err=True)
        await confirm_by_name(node.name, yes, f"remove it from cluster {topology.cluster}", "host")
        return found


@asynccontextmanager
async def _cluster_for_removal(
    options: Options, topology: "Topology", node: "Node"
) -> "AsyncIterator[tuple[Cluster, HostError | None]]":
    """Connect to the hosts, and yield a read-only cluster and the connection error of `node`.

    The error is None if `node` is reachable. Raises HostsUnreachableError if any other host is unreachable, or if a
    host key or login is rejected.
    """
    from meshctl.errors import AuthError, HostKeyError
    from meshctl.host.connect import HostsUnreachableError
    from meshctl.operations.connection import connect_available_hosts
    from meshctl.operations.job import read_only_cluster
    from meshctl.operations.remove import with_absent_host

    state = options.state(topology)
    state.ensure()
    async with connect_available_hosts(topology, options, state) as (hosts, errors):
        node_errors = [error for error in errors if error.host == node.name]
        rejected = [error for error in node_errors if isinstance(error, HostKeyError | AuthError)]
        if others := [*(error for error in errors if error not in node_errors), *rejected]:
            raise HostsUnreachableError(others, len(topology.nodes))
        missing = node_errors[0] if node_errors else None
        yield with_absent_host(read_only_cluster(topology, hosts, state), node, missing), missing


def show(topology: "Topology", found: "RemoveHost") -> Iterator[str]:
    """Yield the lines that describe the planned removal."""
    name = found.node.name
    if found.missing:
        yield f"{name} does not answer. Its entries will be permanently removed from {topology.cluster}:"
        yield from by_role(found.stale)
        return
    if found.held:
        yield f"{name} will be drained. Then the following will be permanently deleted from it:"
        yield from by_role(found.held)
    if found.stale:
        yield f"Entries of {name} that will be removed from {topology.cluster}:"
        yield from by_role(found.stale)
    if not found.held and not found.stale:
        yield f"{name} has no data of {topology.cluster} and is not registered in the cluster."
