# ruff: noqa: PLC0415  (imports happen where they are needed)
"""The `--wipe NODE:DISK` option, and its validation against the topology."""

from collections.abc import Iterable
from typing import TYPE_CHECKING

import click

if TYPE_CHECKING:
    from meshctl.engine.limits import Limits
    from meshctl.engine.preview import Preview
    from meshctl.topology import Disk, Node, Topology

wipe_option = click.option(
    "--wipe",
    multiple=True,
    metavar="NODE:DISK",
    help="Erase this disk, which must be in the topology and not in use; may be repeated.",
)


_ROLE = "wipe"


def named_disks(topology: "Topology", words: Iterable[str], limits: "Limits") -> frozenset[tuple[str, str]]:
    """Convert the values of `--wipe` to (node, path) pairs.

    Raises UsageError if a disk is not in the topology, or if `--only` or `--node` excludes it. An excluded disk would
    never be wiped, so the run would either ignore `--wipe` or time out while waiting for the disk to be empty.
    """
    from meshctl.errors import UsageError

    known = {
        f"{node.name}:{path}": (node.name, path)
        for node in topology.nodes
        for path in (*(disk.path for disk in node.osd_disks), *topology.pool_disks(node.name))
    }
    if unknown := [word for word in words if word not in known]:
        raise UsageError(
            f"--wipe {unknown[0]}: the topology has no such disk, so it is not wiped",
            advice=f"Write NODE:DISK as in {topology.source}: {', '.join(known) or 'the file lists no disks'}.",
        )
    for word in words:
        _check_limits(limits, word, known[word][0])
    return frozenset(known[word] for word in words)


def disk_of(topology: "Topology", word: str) -> "tuple[Node, Disk]":
    """Return the node and the disk that NODE:DISK refers to. Raises UsageError if the topology has no such disk."""
    from meshctl.errors import UsageError

    known = {f"{node.name}:{disk.path}": (node, disk) for node in topology.nodes for disk in node.osd_disks}
    if word in known:
        return known[word]
    raise UsageError(
        f"{word}: the topology has no such disk",
        advice=f"Write NODE:DISK as in {topology.source}: {', '.join(known) or 'the file lists no disks'}. "
        "If the new disk has a different path, first replace the old path in the topology.",
    )


def _check_limits(limits: "Limits", word: str, node: str) -> None:
    from meshctl.errors import UsageError

    if limits.roles and _ROLE not in limits.roles:
        raise UsageError(
            f"--wipe {word}: --only excludes the role {_ROLE}, which erases disks",
            advice=f"Include the role: --only {' '.join(sorted({*limits.roles, _ROLE}))}",
        )
    if not limits.has_node(node):
        raise UsageError(
            f"--wipe {word}: --node excludes {node}",
            advice=f"Include the node: --node {' '.join(sorted({*limits.nodes, node}))}",
        )


def as_options(wipe: Iterable[tuple[str, str]]) -> str:
    """Format the disks as `--wipe` options, each with a leading space."""
    return "".join(f" --wipe {node}:{path}" for node, path in sorted(wipe))


def wipe_warnings(preview: "Preview") -> list[str]:
    """Return a line for each disk that would be wiped, with its host, model, serial number, size and contents."""
    return [f"{change.host}: {change.reason}" for change in preview.changes if change.step.startswith("wipe@")]
