"""The optional interface through which a role drains a host before a reboot or shutdown and restores it later.

Each role is drained before the roles that it depends on (Incus before Ceph, for example). The roles are
restored in the opposite order.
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
"""The time in seconds that daemons may take to stop."""

RESTORE_TIMEOUT = 600.0
"""The time in seconds that services may take to recover after a host returns.

The recovery of Ceph data has a separate timeout.
"""


class Action(StrEnum):
    """The action that is taken for an instance when its host is evacuated or restored."""

    LIVE = "live"
    RESTART = "restart"
    COPY = "copy"
    MOVE = "move"
    """The instance is already stopped and its disks are on Ceph, so it is only reassigned to another host."""
    STOP = "stop"
    STAY = "stay"
    REFUSED = "refused"
    """No other host has enough memory for the instance."""
    BLOCKED = "blocked"
    """Incus would refuse to start the instance again, on any host."""


@dataclass(frozen=True, slots=True)
class Move:
    """The planned action for one instance, shown as a table row before any instance is moved."""

    host: str
    instance: str
    """The instance's name, written as PROJECT/NAME unless it is in the default project."""
    action: Action
    reason: str = ""
    target: str = ""
    size: int | None = None
    """The number of bytes to copy."""
    neighbours: tuple[str, ...] = ()
    """The instances on the target host that the topology wants to keep apart from this instance (anti-affinity)."""
    origin: str = ""
    """The instance's original host, if healing or an earlier run moved it away. Only a forecast sets this."""

    @property
    def what(self) -> str:
        """The action as a phrase that follows the instance's name, such as "moves live to node2"."""
        if self.target and self.target == self.origin:
            return f"returns to {self.target} ({self.action})"
        return {
            Action.LIVE: f"moves live to {self.target}",
            Action.RESTART: f"restarts on {self.target}",
            Action.COPY: f"is copied to {self.target}",
            Action.MOVE: f"moves to {self.target}",
            Action.STOP: "stops and waits",
            Action.STAY: "stays",
            Action.REFUSED: "does not fit",
            Action.BLOCKED: "would not start",
        }[self.action]


def refuse_what_does_not_fit(moves: Sequence[Move], topology: Topology) -> None:
    """Raise RefusedError if an instance would not start again, or does not fit into the other hosts' memory."""
    if blocked := [move for move in moves if move.action is Action.BLOCKED]:
        raise RefusedError(
            blocked[0].host,
            ". ".join(f"{move.instance} would not start again, because {move.reason}" for move in blocked),
            advice="Fix the cause on a host, and then run the same meshctl command again.",
        )
    if refused := [move for move in moves if move.action is Action.REFUSED]:
        own = [move for move in refused if move.host == refused[0].host]
        raise RefusedError(
            own[0].host,
            "; ".join(f"{move.instance} does not fit elsewhere: {move.reason}" for move in own),
            advice="Stop some instances, or configure an instance to stop instead of migrating with "
            "`incus config set NAME "
            f"cluster.evacuate=stop`. `meshctl doctor {topology.source}` shows how much more memory is needed.",
        )


@dataclass(frozen=True, slots=True, kw_only=True)
class Maintenance(Ability):
    """The functions with which a role puts a host into maintenance and returns it to service."""

    module: ClassVar[str] = "maintenance"

    blockers: Callable[[Node, Cluster], Awaitable[list[str]]] | None = None
    """Ask the role's daemons whether the host can be taken out of service, and return any reasons against it."""
    set_maintenance: OnHost | None = None
    """Mark the host as temporarily absent, so that its data is not recovered elsewhere (Ceph's `noout`)."""
    drain: OnHost | None = None
    """Transfer quorum leadership and workloads to other hosts, then stop the role's daemons on this host."""
    restore: OnHost | None = None
    """Undo `set_maintenance` and `drain`, whether or not the host has rebooted.

    The function waits for the services that it depends on, and changes nothing on a host that is already restored.
    """
    bring_back: OnHost | None = None
    """Move workloads back to the host after `restore`.

    If meshctl begins by restoring a host that an interrupted run left drained, it postpones this call to the end of the
    run. Otherwise, workloads could return to a host that is about to be drained again.
    """
    forecast: Callable[[Cluster, Sequence[Node], Sequence[Node]], Awaitable[list[Move]]] | None = None
    """Predict what happens to each instance during maintenance.

    The nodes in the first list are drained one at a time, and the nodes in the second list are restored.
    """
    shut_down: Callable[[Cluster], Awaitable[None]] | None = None
    """Stop the role's workloads before all hosts are powered off, so that they resume at the next boot.

    The cluster argument contains only the reachable hosts.
    """
    forecast_shutdown: Callable[[Cluster], Awaitable[list[Move]]] | None = None
    """Predict what `shut_down` does to each instance."""
    wait_until_started: Callable[[Cluster], Awaitable[None]] | None = None
    """Wait until the workloads that `shut_down` has stopped run again, after the only host has rebooted."""


def any_other_host(node: Node, cluster: Cluster) -> Host:
    """Return the host of a node other than `node`, preferably a voter, or raise RefusedError if there is none."""
    for other in (*cluster.topology.voters, *cluster.topology.nodes):
        if other.name != node.name:
            return cluster.host(other)
    raise RefusedError(node.name, "this is the only host in the cluster", advice="No other host can take over.")


def observer(node: Node, cluster: Cluster) -> Host:
    """Return the host to ask about a running node: another host if there is one, and otherwise the node itself."""
    return cluster.host(node) if cluster.topology.is_single_host else any_other_host(node, cluster)
