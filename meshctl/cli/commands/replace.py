# ruff: noqa: PLC0415  (imports happen where they are needed)
"""The `replace` command, which puts a new machine in the place of a lost host."""

import sys
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

import click

from meshctl.cli.helptext import examples
from meshctl.cli.options import Options, node_argument, node_named
from meshctl.cli.prompt.consent import confirm_by_name
from meshctl.cli.prompt.wiping import named_disks, wipe_option
from meshctl.cli.topology_path import topology_argument
from meshctl.cli.view.wrapping import echo, echo_lines

if TYPE_CHECKING:
    from meshctl.host.known_hosts import Confirm
    from meshctl.topology import Node, Topology

host_key_option = click.option(
    "--host-key",
    metavar="FINGERPRINT",
    help="Fingerprint (SHA256:…) of the new machine's SSH host key, as shown on its console (default: ask).",
)


@click.command(short_help="Replace a permanently lost host with a new machine.", epilog=examples("replace node2"))
@topology_argument
@node_argument
@click.option("--yes", metavar="NODE", help="Confirm with the node's name instead of being asked.")
@host_key_option
@wipe_option
@click.pass_obj
def replace(
    options: Options, topology: Path, node: str, *, yes: str | None, host_key: str | None, wipe: tuple[str, ...]
) -> int:
    """Remove a permanently lost host from the cluster, and bootstrap a new machine in its place.

    The new machine must have a freshly installed system, and the name, addresses and cabling of the old machine. The
    command first shows the entries that Ceph, OVN and Incus still have for the old machine.

    The command also joins a running host again whose Incus has lost its database, as after `apt-get purge`.

    It refuses (exit code 6) if the old machine runs beside the new one, or if its disks may hold the last copy of any
    data. It is safe to run again after an interruption.
    """
    import asyncio

    from meshctl.cli import converge
    from meshctl.engine.limits import Limits
    from meshctl.operations.replace import ReplaceHost
    from meshctl.topology import load

    loaded = load(topology)
    chosen = node_named(loaded, node)
    disks = named_disks(loaded, wipe, Limits(nodes=frozenset({node})))
    stale = asyncio.run(_consent(options, loaded, chosen, Consent(yes, host_key, disks)))
    verdicts = (f"{node} runs on its new machine", f"{node} has not been replaced yet")
    operation = ReplaceHost(chosen, stale)
    return converge.run(converge.Job("replace", loaded, options, operation, f" {node}", verdicts, wipe=disks))


@dataclass(frozen=True)
class Consent:
    """The confirmations that the operator gave on the command line."""

    yes: str | None
    host_key: str | None
    wipe: frozenset[tuple[str, str]] = frozenset()


async def _consent(options: Options, topology: "Topology", node: "Node", consent: Consent) -> "Mapping[str, list[str]]":
    """Show and return the entries that Ceph, OVN and Incus still have for the old machine.

    Raises UsageError unless the operator confirms the replacement.
    """
    from meshctl.engine.discovery import roles_of
    from meshctl.operations.connection import connect_all_hosts
    from meshctl.operations.job import read_only_cluster
    from meshctl.operations.membership import check_new_host, stale_members

    state = options.state(topology)
    state.ensure()
    renewed, confirm = frozenset({node.name}), host_key_check(consent.host_key)
    async with connect_all_hosts(topology, options, state, accept_new=False, renewed=renewed, confirm=confirm) as hosts:
        cluster = read_only_cluster(topology, hosts, state, consent.wipe)
        if consent.yes is None and sys.stdin.isatty():  # The run repeats this check once it holds the lock.
            await check_new_host(roles_of(topology), node, cluster)
        stale = await stale_members(roles_of(topology), node, cluster)
        echo_lines(show(topology, node, stale), err=True)
        await confirm_by_name(node.name, consent.yes, f"replace it in cluster {topology.cluster}", "host")
        return stale


def host_key_check(fingerprint: str | None) -> "Confirm | None":
    """Return a callback that accepts only the SSH host key with this fingerprint.

    Without a fingerprint, return a callback that asks the operator, or None if there is no terminal.
    """
    if fingerprint is None:
        return _ask_about_host_key if sys.stdin.isatty() and sys.stderr.isatty() else None

    async def same(_node: "Node", shown: str) -> bool:
        return shown == fingerprint

    return same


async def _ask_about_host_key(node: "Node", shown: str) -> bool:
    from meshctl.cli.prompt.asking import typed_line

    echo(f"The machine at {node.management} presents the unknown or changed SSH host key {shown}.", err=True)
    click.echo(f"Does the console of the new {node.name} show the same key? [y/N] ", err=True, nl=False)
    return (await typed_line()).strip().lower() in {"y", "yes"}


def show(topology: "Topology", node: "Node", stale_members: Mapping[str, list[str]]) -> Iterator[str]:
    """Yield the lines that describe the planned replacement."""
    if stale_members:
        yield f"Stale entries of {node.name} that will be permanently removed from {topology.cluster}:"
        yield from by_role(stale_members)
    else:
        yield f"{topology.cluster} has no stale entries of {node.name}."
    yield f"Then the machine at {node.management} will be bootstrapped as {node.name}."


def by_role(what: Mapping[str, list[str]]) -> Iterator[str]:
    """Yield an indented list of items, grouped by role."""
    for role, lines in what.items():
        yield f"  {role}"
        yield from (f"    {line}" for line in lines)
