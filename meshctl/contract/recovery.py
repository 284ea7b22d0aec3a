"""The optional interface through which a role recovers on one surviving host after a permanent loss of quorum.

`node` and `host` refer to the survivor. No other host is reachable, so these functions must not call `cluster.host` for
another node. Before data is rewritten, it is copied to `COPIES`, readable only by root. Each copy gets a unique name
and is never overwritten. The failed members are removed from the cluster afterwards (see `membership.py`).
"""

from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from enum import StrEnum
from typing import ClassVar

from meshctl.contract.ability import Ability, OnHost
from meshctl.contract.cluster import Cluster
from meshctl.host.base import Host
from meshctl.topology import Node, Topology

COPIES = "/var/lib/meshctl/before-recover"
"""The directory on the surviving host that holds the safety copies taken before a recovery."""

COPY_TIMEOUT = 1800.0
"""The timeout in seconds for copying a database of several GB on a slow disk."""


class QuorumState(StrEnum):
    """The state of a role's quorum, as seen from the surviving host."""

    STANDALONE = "standalone"
    """The surviving host is the only member, and the service works."""
    LOST = "lost"
    """The surviving host is one of several members that have no majority, or its daemon is not running."""
    OK = "ok"
    """A majority of the members is up, so recovery must not rewrite the service's database."""


@dataclass(frozen=True, slots=True)
class QuorumStatus:
    """The state of a quorum, with a human-readable description of the evidence."""

    state: QuorumState
    detail: str


def _no_ports(_topology: Topology) -> tuple[int, ...]:
    return ()


@dataclass(frozen=True, slots=True, kw_only=True)
class Recovery(Ability):
    """The functions with which a role brings its service back up on a single surviving host."""

    module: ClassVar[str] = "recovery"

    quorum_status: Callable[[Node, Host, Cluster], Awaitable[QuorumStatus]]
    """Return the state of the role's quorum as seen from the surviving host, without changing anything."""
    recover: OnHost
    """Reconfigure the surviving host as the only member. This must also work after an interrupted attempt."""
    ports: Callable[[Topology], tuple[int, ...]] = _no_ports
    """Return the ports of the role's daemons. A host that accepts a connection on any of these ports is still up."""
