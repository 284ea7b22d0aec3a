"""A role's view of the cluster: the topology, the hosts and the operator's state directory."""

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass, field
from typing import TypeVar

from meshctl.errors import ConnectError, HostsError, MeshctlError
from meshctl.host.base import Host
from meshctl.host.reconnection import Reconnection
from meshctl.host.reservations import Reservations
from meshctl.state import StateFolder
from meshctl.topology import Node, Topology

T = TypeVar("T")


def _ignore(_text: str) -> None:
    return


def _nothing() -> None:
    return


@dataclass(frozen=True)
class Cluster:
    """The topology and the hosts that are passed to one step of a run.

    During `apply`, the hosts record every change. During `verify`, they reject changes.
    """

    topology: Topology
    hosts: Mapping[str, Host]
    state: StateFolder
    note: Callable[[str], None] = _ignore
    """Show the operator an informational message that is neither a change nor a problem."""
    changed: Callable[[], frozenset[str]] = field(default=frozenset)
    """Return the IDs of this step's direct and indirect dependencies that changed something in this run."""
    harmless: Callable[[], None] = _nothing
    """Declare that this step only adds something that is not in use yet, such as a new pool.

    When later steps call `changed()`, the result then does not list this step.
    """

    pending: Callable[[], None] = _nothing
    """Declare that this step must run although it reports no change, for example to store a copy of the topology."""

    wipe: frozenset[tuple[str, str]] = frozenset()
    """The disks that `--wipe` allows this run to erase, as pairs of node name and configured path."""

    progress: Callable[[str], None] = _ignore
    """Show a progress message for a long step.

    Each message replaces the previous message. Progress messages do not appear in the final report.
    """

    earlier: tuple[Topology, ...] = ()
    """The earlier versions of the topology, whose settings may still be in effect on the hosts.

    The commands `plan` and `bootstrap` fill in this field if the topology file was edited.
    """

    adopt_incus: bool = False
    """Whether the operator has agreed that a standalone Incus on the first host becomes the first member."""

    incus_lock: asyncio.Lock = field(default_factory=asyncio.Lock, compare=False, repr=False)
    """The lock that `incus_network` holds while it restarts Incus. A parallel step holds it while it uses Incus."""

    reservations: Reservations = field(default_factory=Reservations, compare=False, repr=False)
    """The hosts and instances for which this run pauses healing and alerts."""

    reconnection: Reconnection = field(default_factory=Reconnection, compare=False, repr=False)
    """The means by which the executor connects again. A role only needs to let ConnectionLost propagate."""

    harmless_part: Callable[[], AbstractContextManager[None]] = nullcontext
    """Return a context manager that does what `harmless` does, but only for the changes inside its block."""

    @property
    def lacks_hosts(self) -> bool:
        """Whether this run goes on without some hosts. A bootstrap then changes only instances."""
        return len(self.hosts) < len(self.topology.nodes)

    @property
    def first_node(self) -> Node:
        """The first node of the topology whose host takes part in this run."""
        return next((node for node in self.topology.nodes if node.name in self.hosts), self.topology.nodes[0])

    @property
    def leader(self) -> Host:
        """The first host of the run, on which clustered services are initialised."""
        return self.hosts[self.first_node.name]

    def host(self, node: Node) -> Host:
        """Return the host of a node."""
        return self.hosts[node.name]

    def member(self, name: str) -> Host:
        """Return the host of an Incus member. Raises ConnectError if this run goes on without it."""
        if name not in self.hosts:
            raise ConnectError(
                name, "the instance is on this host, which does not answer", advice="Switch the host on."
            )
        return self.hosts[name]

    def wiped(self, node: Node) -> tuple[str, ...]:
        """Return the disks of a node that this run may erase."""
        disks = (*(disk.path for disk in node.osd_disks), *self.topology.pool_disks(node.name))
        return tuple(disk for disk in disks if (node.name, disk) in self.wipe)

    async def each(
        self, ask: Callable[[Node, Host], Awaitable[T]], nodes: Sequence[Node] | None = None
    ) -> dict[str, T]:
        """Call `ask` concurrently for `nodes` or all hosts, and return the results by node name, in the same order.

        All calls are awaited, so that one error does not hide others. A single error is raised unchanged, and several
        errors are raised as a HostsError.
        """
        answers: dict[str, T] = {}
        errors: dict[str, MeshctlError] = {}

        async def query_node(node: Node) -> None:
            try:
                answers[node.name] = await ask(node, self.hosts[node.name])
            except MeshctlError as error:
                errors[node.name] = error

        nodes = self.topology.nodes if nodes is None else nodes
        await asyncio.gather(*(query_node(node) for node in nodes))
        if found := [errors[node.name] for node in nodes if node.name in errors]:
            raise found[0] if len(found) == 1 else HostsError(found)
        return {node.name: answers[node.name] for node in nodes}
