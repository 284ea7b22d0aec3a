"""The base class of roles. A role configures and checks one part of the cluster, such as Ceph's monitors."""

from abc import ABC, abstractmethod
from dataclasses import dataclass
from enum import Enum
from typing import ClassVar

from meshctl.contract.alert import RaisesAlerts
from meshctl.contract.cluster import Cluster
from meshctl.errors import FormerSelfError, HostError, MeshctlError, RefusedError, StandaloneIncusError, shown
from meshctl.host.base import Files, Host
from meshctl.topology import Node, Topology


class Rollout(Enum):
    """The order in which a role is applied to the hosts."""

    PARALLEL = "parallel"
    """The role is applied to all hosts at once."""
    LEADER_FIRST = "leader first"
    """The role is applied to the first host, then to all other hosts at once."""
    ONE_BY_ONE = "one by one"
    """The role is applied to one host at a time, in topology order."""


class Scope(Enum):
    """The choice between applying a role on every host and applying it once for the cluster."""

    NODE = "node"
    """The role is applied once on each host."""
    CLUSTER = "cluster"
    """The role is applied only on the first host, for cluster-wide objects such as a pool or a network."""


@dataclass(frozen=True, slots=True)
class Problem(RaisesAlerts):
    """A fault found by a role's health check, with a command that shows the fault and advice for fixing it.

    If `final` is true, waiting will not resolve the problem, so the health check fails without retrying.
    """

    host: str
    what: str
    expected: str
    seen: str
    command: str = ""
    advice: str = ""
    final: bool = False
    refused: bool = False
    """Whether continuing would destroy something that meshctl did not create."""
    former: bool = False
    """Whether the problem concerns this node's previous machine, which `meshctl replace` removes from the cluster."""
    unproven: bool = False
    """Whether the check was inconclusive: no fault is known, but a read-only check cannot rule one out."""
    adoptable: bool = False
    """Whether the problem is a standalone Incus that can become the first member if the operator agrees."""
    blocks_starts: bool = False
    """Whether an instance would not start on the host, or would lack its disk or its network there."""
    unit: str = ""
    """The systemd unit on `host` whose daemon is silent. meshctl then finds out why, and ends a hopeless wait."""
    cause: str = ""
    """The reason that meshctl has found for `unit`, such as "the package chrony is not installed"."""


def problem_of(error: MeshctlError, host: str) -> Problem:
    """Convert an error into a Problem. `host` is used if the error does not name a host."""
    return Problem(
        host=error.host if isinstance(error, HostError) else host,
        what=error.message,
        expected="",
        seen=getattr(error, "stderr", "") or getattr(error, "seen", ""),
        command=shown(getattr(error, "argv", ())),
        advice=error.advice,
        refused=isinstance(error, RefusedError),
        former=isinstance(error, FormerSelfError),
        adoptable=isinstance(error, StandaloneIncusError),
    )


class Role(ABC):
    """The code that configures and checks one part of the cluster. Each instance serves one run and one topology.

    A role may keep no state except the results of `prepare`, such as a cluster ID or the host on which the service is
    initialised.
    """

    name: ClassVar[str]
    summary: ClassVar[str]
    """A one-line description of the role for `--help` and the documentation."""
    needs: ClassVar[frozenset[str]] = frozenset()
    """The roles whose health checks must pass before any step of this role starts."""
    rollout: ClassVar[Rollout] = Rollout.PARALLEL
    scope: ClassVar[Scope] = Scope.NODE
    carries: ClassVar[bool] = True
    """Whether a fault in this role is likely to break dependent roles. The value is False for optional host tuning."""
    of_release: ClassVar[bool] = False
    """Whether the role's files depend on the host's distribution release.

    Such a role must not start services that other roles depend on. It is applied again during a release upgrade, before
    the host boots the new release.
    """
    workload: ClassVar[bool] = False
    """Whether the role manages the owner's instances. Maintenance neither applies it nor waits for its health check."""
    disturbs_host: ClassVar[bool] = True
    """Whether `apply` may interrupt its host's daemons or network. Healing and alerts then pause for that host."""
    action: ClassVar[str] = ""
    """The words with which `plan` sums up the role's commands, if they leave nothing behind, as those of a test."""
    poll: ClassVar[float] = 0.3
    """The interval in seconds between calls of `verify`. Roles with an expensive check use a longer interval."""

    def __init__(self, topology: Topology) -> None:
        self.topology = topology
        self.selected_nodes = frozenset(node.name for node in topology.nodes)
        """The names of the nodes for which `apply` is called in this run. `--node` selects fewer than all."""

    def render(self, node: Node) -> Files:
        """Return this role's files for a node. The same topology must always produce the same bytes."""
        return {}

    def is_in_topology(self) -> bool:
        """Return whether the topology uses this role. If it does not, `verify` must find no problem."""
        return True

    async def has_other_work(self, cluster: Cluster) -> bool:
        """Return whether the role must run although the topology does not use it, usually to remove its files."""
        return False

    async def list_creations(self, cluster: Cluster) -> list[str]:
        """Return a sentence for each disk that a bootstrap would overwrite, and for each instance that it would create.

        The sentences are shown before the confirmation, so this method must work on freshly installed hosts.
        `cluster.hosts` has only the hosts that the run may change.
        """
        return []

    async def foresee(self, cluster: Cluster) -> None:  # noqa: B027  (optional ability)
        """Raise any error that is certain to make this role fail later, before the operator is asked to confirm.

        This check is read-only and must work on freshly installed hosts. It can skip the cases in which `prepare` or
        `apply` raises RefusedError, because an initial dry run already detects those (see
        `meshctl/engine/foresight.py`).
        """

    async def prepare(self, cluster: Cluster) -> None:  # noqa: B027  (optional ability)
        """Find out on which hosts the role's service is already set up. This read-only step runs before `apply`."""

    async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:  # noqa: B027  (optional ability)
        """Bring one host into the configured state, changing only what differs.

        Check the result of a change instead of trusting an exit status. The method must be safe to repeat after an
        interruption at any point. A role that does not override this method only runs its health check.
        """

    @abstractmethod
    async def verify(self, cluster: Cluster) -> list[Problem]:
        """Check the role's health on all hosts once and return the problems, or an empty list if there are none.

        The executor repeats this health check, which the code calls a gate, until it passes or times out.
        """

    def awaits(self) -> frozenset[str]:
        """Return the roles that run in parallel with this role and install tools that `verify` needs.

        The health check starts once the steps of those roles have finished. If such a step fails on a host, the tools
        may be missing there, so the health check cannot pass. The check then stops and reports no additional problems
        for that host.
        """
        return frozenset()

    def further_needs(self) -> frozenset[str]:
        """Return the roles that this role depends on for this topology, in addition to `needs`."""
        return frozenset()

    def gate_timeout(self) -> float:
        """Return the time in seconds within which `verify` must succeed."""
        return self.topology.timeouts.gate
