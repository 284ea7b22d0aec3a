"""Membership of a host that was permanently lost, or is removed, layer by layer.

`host` is whatever answers at the node's address: a new machine, empty or half built (then a run was interrupted, and
what it holds is the new machine's), the old one, or none: then every question to it raises ConnectError.
So nothing has to be remembered: what that machine doesn't hold is a stale entry of the old one.
"""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from typing import ClassVar

from meshctl.contract.ability import Ability, OnHost
from meshctl.contract.cluster import Cluster
from meshctl.errors import CommandError, CommandTimeout, ConnectError, ConnectionLost
from meshctl.host.base import Host, Result
from meshctl.topology import Node

FAILURE_DETECTION = 120.0
"""Seconds until the others have seen a host fail: OSDs 24, managers 30, members of Incus 20, on a quiet machine."""

BACKFILL_TIMEOUT = 24 * 3600.0
"""Seconds for Ceph to backfill what a whole host had. `Copying.wait` restarts it while Ceph makes progress."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Membership(Ability):
    """How a layer does without a host permanently."""

    module: ClassVar[str] = "membership"

    stale_members: Callable[[Node, Host, Cluster], Awaitable[list[str]]] | None = None
    """In an operator's words, what the cluster still lists for the node and the machine in its place doesn't hold; only
    looks."""
    remove_member: OnHost | None = None
    """Remove exactly that from the cluster, through another host. RefusedError when the old one is still running, or
    would be missed."""
    wait_recovered: OnHost | None = None
    """Wait until the data that was lost with the host has all its copies again."""
    blockers: Callable[[Node, Cluster], Awaitable[list[str]]] | None = None
    """Why the cluster can't do without the host permanently."""
    leave: OnHost | None = None
    """Move everything elsewhere, wait until nothing depends on the host, and leave."""
    purge_name: Callable[[Node, Cluster], Awaitable[None]] | None = None
    """Remove what belongs to the name: no new machine will use it."""


def despite_errors(probe: Callable[[], Awaitable[str]]) -> Callable[[], Awaitable[str]]:
    """The same probe, but an error counts as "not yet": daemons that lose a peer hold elections, and answer late."""

    async def asked() -> str:
        try:
            return await probe()
        except (CommandError, CommandTimeout) as error:
            return error.message

    return asked


async def ask_if_reachable(host: Host, argv: Sequence[str]) -> Result | None:
    """What the machine in the node's place says, whatever the exit status; None when there is none."""
    try:
        return await host.query(argv, ok=None)
    except (ConnectError, ConnectionLost):
        return None
