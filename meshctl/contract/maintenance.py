"""Maintenance: a host that is to be switched off or rebooted, layer by layer: drained before, restored afterwards.

Drains run from the top down, restores from the bottom up.
"""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import ClassVar

from meshctl.contract.ability import Ability, OnHost
from meshctl.contract.cluster import Cluster
from meshctl.errors import RefusedError
from meshctl.host.base import Host
from meshctl.topology import Node, Topology

STOP_TIMEOUT = 120.0
"""Seconds for daemons to stop."""

RESTORE_TIMEOUT = 600.0
"""Seconds for a layer to be complete again on a host that is back; Ceph's recovery has its own deadline."""


class Action(StrEnum):
    """The ways in which an evacuation or a restoration handles an instance."""

    LIVE = "live"
    RESTART = "restart"
    COPY = "copy"
    MOVE = "move"
    """It is stopped, and its disks are on Ceph."""
    STOP = "stop"
    STAY = "stay"
    REFUSED = "refused"
    """No other host has the memory for it."""


@dataclass(frozen=True, slots=True)
class Move:
    """One row of the table that is shown before the first move."""

    host: str
    instance: str
    """Its name, as PROJECT/NAME outside the project default."""
    action: Action
    reason: str = ""
    target: str = ""
    size: int | None = None
    """The bytes that are copied."""
    neighbours: tuple[str, ...] = ()
    """Instances on the target that the topology keeps apart from this one."""

    @property
    def what(self) -> str:
        """The predicate of a sentence about the instance."""
        return {
            Action.LIVE: f"moves live to {self.target}",
            Action.RESTART: f"restarts on {self.target}",
            Action.COPY: f"is copied to {self.target}",
            Action.MOVE: f"moves to {self.target}",
            Action.STOP: "stops and waits",
            Action.STAY: "stays",
            Action.REFUSED: "does not fit",
        }[self.action]


def refuse_what_does_not_fit(moves: Sequence[Move], topology: Topology) -> None:
    """Raise RefusedError for the first host that has instances for which the others lack the memory."""
    if refused := [move for move in moves if move.action is Action.REFUSED]:
        own = [move for move in refused if move.host == refused[0].host]
        raise RefusedError(
            own[0].host,
            "; ".join(f"{move.instance} does not fit elsewhere: {move.reason}" for move in own),
            advice="Stop instances for the maintenance, or let one wait on its host: `incus config set NAME "
            f"cluster.evacuate=stop`. `meshctl doctor {topology.source}` shows the memory that is missing.",
        )


@dataclass(frozen=True, slots=True, kw_only=True)
class Maintenance(Ability):
    """How a layer takes one host into maintenance and back."""

    module: ClassVar[str] = "maintenance"

    blockers: Callable[[Node, Cluster], Awaitable[list[str]]] | None = None
    """What is against it: why the layer can't do without the host, as its own daemons say."""
    set_maintenance: OnHost | None = None
    """The host will be back soon: don't recover its data elsewhere (Ceph's `noout`)."""
    drain: OnHost | None = None
    """Take the layer off the host: leaders, work, and then its daemons."""
    restore: OnHost | None = None
    """Undo all of it, on a host that has rebooted and on one that has not. Waits for what it builds on, and changes
    nothing where nothing is left."""
    bring_back: OnHost | None = None
    """Return the work that was moved to other hosts, after `restore`. A run that first undoes what an earlier one has
    left does this last, so that nothing returns to a host only to leave it again."""
    forecast: Callable[[Cluster, Sequence[Node], Sequence[Node]], Awaitable[list[Move]]] | None = None
    """Say what happens to each instance when the first hosts are drained in turn and the second ones are restored."""
    shut_down: Callable[[Cluster], Awaitable[None]] | None = None
    """All hosts are about to be switched off: stop the layer's work so that it continues after their next boot. The
    cluster has only the hosts that could be reached."""
    forecast_shutdown: Callable[[Cluster], Awaitable[list[Move]]] | None = None
    """Say what `shut_down` does to each instance."""


def any_other_host(node: Node, cluster: Cluster) -> Host:
    """Any host but this one, to ask about it. RefusedError when there is none."""
    for other in cluster.topology.nodes:
        if other.name != node.name:
            return cluster.host(other)
    raise RefusedError(node.name, "it is the only host of its cluster", advice="No other host can take over.")
