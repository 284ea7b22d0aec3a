"""Ask the operator to confirm all unknown or changed SSH host keys at once."""

import sys
from collections.abc import Iterator, Sequence
from dataclasses import replace

import click

from meshctl.cli.prompt.asking import typed_line
from meshctl.cli.view.wrapping import terminal_width, wrap_lines
from meshctl.errors import HostError
from meshctl.host.known_hosts import KnownHosts, StrangeKeyError
from meshctl.topology import Node


async def confirm_host_keys(cluster: str, errors: Sequence[HostError], known: KnownHosts) -> KnownHosts | None:
    """Ask whether to trust unknown or changed host keys. Return the updated KnownHosts, or None if not confirmed.

    The question is skipped if there are other connection errors, because the command would fail anyway. It is also
    skipped if a key does not match the fingerprint that was given on the command line.
    """
    key_errors = [error for error in errors if isinstance(error, StrangeKeyError)]
    pinned = known.renewed if known.confirm else frozenset()
    if not key_errors or len(key_errors) < len(errors) or pinned & {error.host for error in key_errors}:
        return None
    if not (sys.stdin.isatty() and sys.stderr.isatty()):
        return None
    click.echo(wrap_lines(question(cluster, key_errors), terminal_width(sys.stderr)), err=True, nl=False)
    if (await typed_line()).strip().lower() not in {"y", "yes"}:
        return None
    shown = {error.host: error.fingerprint for error in key_errors}

    async def same(node: Node, fingerprint: str) -> bool:
        if node.name in shown:
            return shown[node.name] == fingerprint
        return known.confirm is not None and await known.confirm(node, fingerprint)

    return replace(known, confirm=same, renewed=known.renewed | shown.keys())


def question(cluster: str, strange: Sequence[StrangeKeyError]) -> Iterator[str]:
    """Yield the lines of the prompt, with each host's fingerprint and instructions for checking it."""
    for error in strange:
        known = "a different key is on record" if error.line else "no key is on record"
        yield f"{error.host} ({error.node.management}) shows the SSH host key {error.fingerprint}; {known}"
    if any(error.line for error in strange):
        yield "Either a machine was reinstalled or replaced, or a different machine is using its address."
    yield "To compare the keys, run `ssh-keygen -lf /etc/ssh/ssh_host_ed25519_key.pub` on each host's console."
    yield f"{'Trust these keys' if len(strange) > 1 else 'Trust this key'} for cluster {cluster}? [y/N] "
