"""Calculate the cluster's fault tolerance, that is, which hosts and cables can fail without an outage.

`collect_facts` extracts the input from the roles' health reports. `may_fail(facts, "node1")` then returns the reasons
why the cluster cannot lose node1, or an empty list if it can. meshctl runs the same check before it drains a host for
maintenance.
"""

from collections import Counter
from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import dataclass, field
from itertools import combinations

from meshctl.contract.condition import Condition, PlacementGroup, Quorum, State, late_hosts
from meshctl.contract.layers import title_of
from meshctl.topology import Topology
from meshctl.topology.connectivity import parts, unreachable_pairs

LATE_REPLIES = "late replies"
"""The subject of the only reason that is given while hosts answer too slowly for a verdict."""


@dataclass(frozen=True, slots=True)
class Facts:
    """The cluster state from which the fault tolerance is calculated."""

    topology: Topology
    up: frozenset[str]
    """The names of the reachable hosts."""
    dead_cables: frozenset[int] = frozenset()
    """The indexes of the topology's cables that carry no traffic."""
    closed: frozenset[str] = frozenset()
    """The hosts that do not forward traffic between their cables."""
    quorums: tuple[Quorum, ...] = ()
    placement: tuple[PlacementGroup, ...] = ()
    unknown: Mapping[str, str] = field(default_factory=dict)
    """The roles whose fault tolerance is unknown, each with the reason."""
    lacks: tuple[Callable[[Collection[str]], str], ...] = ()
    """Functions that describe the memory shortage that a failure of the given hosts would cause."""
    uplinks: frozenset[str] = frozenset()
    """The hosts with a working uplink."""
    successors: tuple[Callable[[Collection[str]], Collection[str]], ...] = ()
    """Functions that return the hosts that might have to start the instances of the given hosts."""
    unready: Mapping[str, str] = field(default_factory=dict)
    """The hosts on which an instance would not start or work, each with the lowest role that has such a problem."""
    late: frozenset[str] = frozenset()
    """The hosts whose reply for a role did not arrive in time. They count as lost for that role."""
    unchecked: frozenset[str] = frozenset()
    """The late hosts of the roles whose state is unknown. Nothing may rely on them, but they may be drained."""
    unreliable: Mapping[str, str] = field(default_factory=dict)
    """The hosts whose copies and votes do not count, each with its faulty part."""


@dataclass(frozen=True, slots=True)
class Reason:
    """A reason why the cluster cannot tolerate the failure of a host or cable."""

    about: str
    """The affected component: a quorum, "Ceph's data", "the mesh", "memory", "instances", "the uplink" or a role."""
    text: str

    def __str__(self) -> str:
        return f"{self.about}: {self.text}"


def collect_facts(topology: Topology, up: Collection[str], conditions: Mapping[str, Condition]) -> Facts:
    """Combine the roles' health reports into the input for calculating the cluster's fault tolerance."""
    return Facts(
        topology,
        frozenset(up),
        frozenset(cable for condition in conditions.values() for cable in condition.dead_cables),
        frozenset(host for condition in conditions.values() for host in condition.closed),
        tuple(quorum for condition in conditions.values() for quorum in condition.quorums),
        tuple(group for condition in conditions.values() for group in condition.placement),
        {role: condition.unknown for role, condition in conditions.items() if condition.unknown},
        tuple(condition.lacks for condition in conditions.values() if condition.lacks),
        frozenset(host for condition in conditions.values() for host in condition.uplinks),
        tuple(condition.successors for condition in conditions.values() if condition.successors),
        {
            problem.host: role
            for role, condition in reversed(list(conditions.items()))
            for problem in condition.problems
            if problem.blocks_starts
        },
        frozenset(name for condition in conditions.values() for name in late_hosts(condition.nodes)),
        frozenset(name for one in conditions.values() if one.state is State.UNKNOWN for name in late_hosts(one.nodes)),
        {name: part for condition in conditions.values() for name, part in condition.unreliable.items()},
    )


def may_fail(facts: Facts, *nodes: str) -> list[Reason]:
    """Return the reasons why the cluster cannot lose all the given hosts at once, or an empty list if it can.

    Every quorum must keep its majority, and every placement group must stay available with a complete replica. The
    remaining hosts must reach each other, and must be able to start the instances and have the memory for them. If the
    state of a service is unknown, the failure is considered unsafe. Losing a quorum leader is acceptable, because a new
    leader is elected.
    """
    gone = frozenset(nodes)
    reasons = [
        *(Reason(role, f"fault tolerance is unknown: {why}") for role, why in facts.unknown.items()),
        *(reason for quorum in facts.quorums if (reason := _quorum(quorum, gone))),
        *_placement(facts.placement, gone),
        *_unreliable_survivors(facts, gone),
        *_links(facts, gone, frozenset()),
        *_instance_hosts(facts, gone),
        *_unready_successors(facts, gone),
        *(Reason("memory", text) for lacks in facts.lacks if (text := lacks(gone))),
        *(
            [Reason("the uplink", "no other host is connected to it")]
            if facts.uplinks and facts.uplinks <= gone
            else []
        ),
    ]
    if (reasons or facts.unchecked - gone) and (late := sorted(facts.late - gone)):
        return [Reason(LATE_REPLIES, f"fault tolerance is unknown, because {', '.join(late)} answered too slowly")]
    return reasons


def cable_may_fail(facts: Facts, cable: int) -> list[Reason]:
    """Return the reasons why a cable must not fail, naming the hosts that would lose contact."""
    return list(_links(facts, frozenset(), frozenset({cable})))


def margin(facts: Facts) -> int:
    """Return the largest N for which any N hosts can fail at once without an outage."""
    names = sorted(facts.up)
    for count in range(1, len(names) + 1):
        if any(may_fail(facts, *some) for some in combinations(names, count)):
            return count - 1
    return len(names)


def survival(hosts: int) -> str:
    """Describe a margin of this many hosts, as the rest of a sentence that begins with "The cluster"."""
    if not hosts:
        return "has no host to spare"
    return "survives the loss of any one host" if hosts == 1 else f"survives the loss of any {hosts} hosts"


def _quorum(quorum: Quorum, gone: Collection[str]) -> Reason | None:
    alive = quorum.alive & quorum.voters
    left = alive - frozenset(gone)
    if len(left) >= quorum.needed:
        return None
    if not quorum.holds:
        text = f"the majority is already lost, {len(alive)} of {len(quorum.voters)} voters are up"
        return Reason(quorum.name, text)
    if left == alive:
        return None
    text = f"{len(left)} of {len(quorum.voters)} voters would be left, {quorum.needed} are needed"
    return Reason(quorum.name, text)


def _unreliable_survivors(facts: Facts, gone: frozenset[str]) -> Iterator[Reason]:
    for name in sorted(facts.unreliable.keys() - gone):
        without = gone.union(facts.unreliable)
        if any(_placement(facts.placement, without)) or any(_quorum(quorum, without) for quorum in facts.quorums):
            yield Reason("Ceph's data", f"it would depend on {name}, where {facts.unreliable[name]} is faulty")


def _instance_hosts(facts: Facts, gone: frozenset[str]) -> Iterator[Reason]:
    """Yield a reason if only hosts that run no instances would be left.

    A topology with a single host for instances accepts that they stop with it, so maintenance stays possible there.
    """
    able = {node.name for node in facts.topology.instance_hosts}
    left = facts.up - gone
    if len(able) > 1 and able & gone and left and not able & left:
        yield Reason("instances", "no host that runs instances would be left")


def _unready_successors(facts: Facts, gone: frozenset[str]) -> Iterator[Reason]:
    for name in sorted({name for successors in facts.successors for name in successors(gone)} & facts.unready.keys()):
        yield Reason("instances", f"they might move to {name}, which has a fault in {title_of(facts.unready[name])}")


def _placement(groups: Collection[PlacementGroup], gone: Collection[str]) -> Iterator[Reason]:
    lost, stopped, already = [], [], []
    for group in groups:
        copies = Counter(group.hosts)
        there = sum(copies[host] for host in gone)
        left = len(group.hosts) - there
        if len(group.hosts) < group.min_size:
            already.append(group.id)
        elif there and left - group.behind <= 0:
            lost.append(group.id)
        elif there and left < group.min_size:
            stopped.append(group.id)
    yield from _placement_reason(already, "there are already too few replicas to serve I/O")
    yield from _placement_reason(lost, "the last complete replica could be lost")
    yield from _placement_reason(stopped, "too few replicas would be left to serve I/O")


def _placement_reason(groups: list[str], what: str) -> Iterator[Reason]:
    if groups:
        more = f" and {len(groups) - 3} more" if len(groups) > 3 else ""  # noqa: PLR2004  (three show the pattern)
        noun = "placement group" if len(groups) == 1 else "placement groups"
        yield Reason("Ceph's data", f"{what}: {noun} {', '.join(groups[:3])}{more}")


def _links(facts: Facts, gone: frozenset[str], cut: frozenset[int]) -> Iterator[Reason]:
    down = frozenset(node.name for node in facts.topology.nodes) - facts.up
    before = parts(facts.topology, without_nodes=down, without_cables=facts.dead_cables)
    after = parts(facts.topology, without_nodes=down | gone, without_cables=facts.dead_cables | cut)
    if len(before) > 1:
        yield Reason("the mesh", f"it is already partitioned: {_list(before)}")
    elif len(after) > 1:
        yield Reason("the mesh", f"it would be partitioned: {_list(after)}")
    elif facts.closed:
        lost = unreachable_pairs(
            facts.topology, facts.closed, without_nodes=down | gone, without_cables=facts.dead_cables | cut
        )
        if lost:
            pairs = ", ".join(" and ".join(pair) for pair in lost)
            closed = ", ".join(sorted(facts.closed))
            yield Reason("the mesh", f"no path would be left between {pairs}: traffic is not forwarded by {closed}")


def _list(pieces: Collection[set[str]]) -> str:
    return " | ".join(", ".join(sorted(piece)) for piece in pieces)
