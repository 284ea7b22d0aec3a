"""The rules for changing the voters of a running cluster, which Ceph's monitors and OVN's databases share."""

from collections.abc import Set as AbstractSet

from meshctl.errors import RefusedError
from meshctl.topology import Node, Topology

FEWEST = 3
"""The smallest number of voters that tolerates a failure."""

JOIN_TIMEOUT = 300.0
"""Seconds that a former voter waits for the new voters to copy the database and join."""


def refuse_unsafe_change(topology: Topology, current: AbstractSet[str]) -> None:
    """Raise RefusedError if one run cannot change the `current` voters into the configured voters."""
    wanted = [node.name for node in topology.voters]
    leaving = sorted(current - set(wanted))
    if not leaving:
        return
    if len(wanted) < FEWEST:
        raise RefusedError(
            leaving[0],
            "this host cannot stop voting, because fewer than three voters would remain",
            advice=f"Write `voters: [{', '.join([*wanted, *leaving][:FEWEST])}]` in {topology.source}.",
        )
    if current.isdisjoint(wanted):
        raise RefusedError(
            leaving[0],
            "all voters would be replaced at once, so clients would not find Ceph and OVN during the change",
            advice=f"Run bootstrap with `voters: [{', '.join([leaving[0], *wanted])}]` first. "
            f"Then delete {leaving[0]} from the list, and run bootstrap again.",
        )


def why_still_needed(topology: Topology, node: Node, working: AbstractSet[str], members: int) -> str:
    """Return why a former voter cannot stop yet, or "" if it can.

    `members` is the current number of voters, and `working` names those that are in the quorum.
    """
    if missing := [voter.name for voter in topology.voters if voter.name not in working]:
        return f"not in the quorum: {', '.join(missing)}"
    left = len(working - {node.name})
    return "" if left > members // 2 else f"only {left} of {members} voters would be left"
