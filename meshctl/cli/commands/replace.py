# ruff: noqa: PLC0415  (imports happen where they are needed)
"""`replace`: whose machine the new one is, what the cluster still counts of the old one, and then both in one run."""

import sys
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

import click

from meshctl.cli.options import Options, named, node_argument, topology_argument
from meshctl.cli.prompt.consent import confirm_by_name
from meshctl.cli.prompt.wiping import named_disks, wipe_option
from meshctl.cli.virtual import refuse_vm_disks

if TYPE_CHECKING:
    from meshctl.host.known_hosts import Confirm
    from meshctl.topology import Node, Topology

host_key_option = click.option(
    "--host-key",
    metavar="FINGERPRINT",
    help="The new machine's SSH host key (SHA256:…), as its console shows it; otherwise it is shown and asked about.",
)


@click.command(short_help="Replace a permanently lost host by a new machine.")
@topology_argument
@node_argument
@click.option("--yes", metavar="NODE", help="Don't ask: remove the old machine of this node from the cluster.")
@host_key_option
@wipe_option
@click.pass_obj
def replace(
    options: Options, topology: Path, node: str, *, yes: str | None, host_key: str | None, wipe: tuple[str, ...]
) -> int:
    """Remove a permanently lost host from every layer, and bootstrap the new machine in its place.

    The new machine has the node's name and addresses, a bare system, and is cabled as the old one was. Stale entries of
    the old one are shown first. Refused (exit code 6) while the old one runs, and when the last copy of something may
    be on its disks. Safe to run again after an interruption.
    """
    import asyncio

    from meshctl.cli import converge
    from meshctl.engine.limits import Limits
    from meshctl.operations.replace import ReplaceHost
    from meshctl.topology import load

    loaded = load(topology)
    refuse_vm_disks(loaded, "replace")
    chosen = named(loaded, node)
    disks = named_disks(loaded, wipe, Limits(nodes=frozenset({node})))
    stale = asyncio.run(_consent(options, loaded, chosen, Consent(yes, host_key, disks)))
    verdicts = (f"{node} runs on its new machine", f"{node} is not replaced yet")
    operation = ReplaceHost(chosen, stale)
    return converge.run(converge.Job("replace", loaded, options, operation, f" {node}", verdicts, wipe=disks))


@dataclass(frozen=True)
class Consent:
    """What the operator said on the command line."""

    yes: str | None
    host_key: str | None
    wipe: frozenset[tuple[str, str]] = frozenset()


async def _consent(options: Options, topology: "Topology", node: "Node", said: Consent) -> "Mapping[str, list[str]]":
    """What would be removed. Raises UsageError unless the operator has named the node."""
    from meshctl.cli.converge import unchanged
    from meshctl.cli.reach import connected
    from meshctl.engine.discovery import roles_of
    from meshctl.operations.membership import stale_members

    state = options.state(topology)
    state.ensure()
    renewed, confirm = frozenset({node.name}), matching(said.host_key)
    async with connected(topology, options, state, accept_new=False, renewed=renewed, confirm=confirm) as hosts:
        stale = await stale_members(roles_of(topology), node, unchanged(topology, hosts, state, said.wipe))
        click.echo("\n".join(show(topology, node, stale)), err=True)
        await confirm_by_name(node.name, said.yes, "continue", "host")
        return stale


def matching(fingerprint: str | None) -> "Confirm | None":
    """Says yes to the key with this fingerprint alone; where none was stated, asks if there is a terminal."""
    if fingerprint is None:
        return _asked if sys.stdin.isatty() and sys.stderr.isatty() else None

    async def same(_node: "Node", shown: str) -> bool:
        return shown == fingerprint

    return same


async def _asked(node: "Node", shown: str) -> bool:
    from meshctl.cli.prompt.asking import typed_line

    click.echo(
        f"The machine at {node.management} shows the SSH host key {shown}; none is on record, or another.", err=True
    )
    click.echo(f"Is it the one that the console of {node.name}'s new machine shows? [y/N] ", err=True, nl=False)
    return (await typed_line()).strip().lower() in {"y", "yes"}


def show(topology: "Topology", node: "Node", stale_members: Mapping[str, list[str]]) -> Iterator[str]:
    """What is about to happen, for people."""
    if stale_members:
        yield f"Stale entries of {node.name} that will be permanently removed from {topology.cluster}:"
        yield from by_layer(stale_members)
    else:
        yield f"{topology.cluster} has no stale entries of {node.name}."
    yield f"Then the machine at {node.management} is bootstrapped as {node.name}."


def by_layer(what: Mapping[str, list[str]]) -> Iterator[str]:
    """What the layers have, for people."""
    for layer, lines in what.items():
        yield f"  {layer}"
        yield from (f"    {line}" for line in lines)
