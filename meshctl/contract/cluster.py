"""What a role sees of the world: the topology, the hosts, and the operator's state folder."""

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, field
from typing import TypeVar

from meshctl.errors import HostsError, MeshctlError
from meshctl.host.base import Host
from meshctl.state import StateFolder
from meshctl.topology import Node, Topology

T = TypeVar("T")


def _ignore(_text: str) -> None:
    return


def _nothing() -> None:
    return


@dataclass(frozen=True)
class Cluster:
    """Topology and hosts, as one step of the run may use them.

    During `apply` a host counts what is changed; during `verify` it refuses to change anything.
    """

    topology: Topology
    hosts: Mapping[str, Host]
    state: StateFolder
    note: Callable[[str], None] = _ignore
    """Tell the operator something that is neither a change nor a problem."""
    changed: Callable[[], frozenset[str]] = field(default=frozenset)
    """The steps before this one, all that it depends on, that have changed something in this run."""
    harmless: Callable[[], None] = _nothing
    """Said by a step that only adds what nothing uses yet, like another pool: others don't find it in `changed`."""

    pending: Callable[[], None] = _nothing
    """Said by a step that has something to write which is no change, a copy of the topology: looking isn't enough."""

    wipe: frozenset[tuple[str, str]] = frozenset()
    """Disks (node, path as in the topology) whose content may be destroyed in this run (`--wipe`)."""

    progress: Callable[[str], None] = _ignore
    """Tell the operator how far a long step is. Each text replaces the one before, and the report has none of them."""

    earlier: tuple[Topology, ...] = ()
    """In `plan` and `bootstrap` after an edit: the other topologies that may still have an effect on the hosts."""

    @property
    def leader(self) -> Host:
        """The first host, where clusters are created."""
        return self.hosts[self.topology.nodes[0].name]

    def host(self, node: Node) -> Host:
        """The host of a node."""
        return self.hosts[node.name]

    def wiped(self, node: Node) -> tuple[str, ...]:
        """A node's disks whose content may be destroyed."""
        disks = (*(disk.path for disk in node.osd_disks), *self.topology.pool_disks(node.name))
        return tuple(disk for disk in disks if (node.name, disk) in self.wipe)

    async def each(self, ask: Callable[[Node, Host], Awaitable[T]]) -> dict[str, T]:
        """Ask all hosts at the same time; answers by node name, in the order of the nodes.

        All are waited for, because one error must not hide others. Raises it, or HostsError when there are several.
        """
        answers: dict[str, T] = {}
        errors: dict[str, MeshctlError] = {}

        async def one(node: Node) -> None:
            try:
                answers[node.name] = await ask(node, self.hosts[node.name])
            except MeshctlError as error:
                errors[node.name] = error

        nodes = self.topology.nodes
        await asyncio.gather(*(one(node) for node in nodes))
        if found := [errors[node.name] for node in nodes if node.name in errors]:
            raise found[0] if len(found) == 1 else HostsError(found)
        return {node.name: answers[node.name] for node in nodes}
