"""Report whether the cables carry traffic and whether every host has its addresses."""

import asyncio
from collections.abc import Mapping
from dataclasses import dataclass, field

from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import (
    Condition,
    Finding,
    KnownIssue,
    Part,
    State,
    Status,
    answer_or_error,
    host_parts,
    no_answer,
    split,
)
from meshctl.contract.role import Problem
from meshctl.host.base import Host
from meshctl.services.network import deadman
from meshctl.services.network.bonds import Bond
from meshctl.services.parsing import parse_output
from meshctl.topology import Cable, End, Node, Topology
from meshctl.topology.connectivity import parts

from . import bonds, direction, loss
from .cables import SMALL, Direction, check
from .kernel import SHOW_ADDRESSES
from .parse import Link, links
from .role import names

UNCONFIRMED = KnownIssue(
    "unconfirmed-network-change", "A host has an unconfirmed network change and will roll it back."
)


@dataclass(frozen=True, slots=True)
class HostStatus:
    """The state of one host's links. `answers` records for each cable whether a small and a full-size ping work."""

    links: Mapping[str, Link]
    answers: Mapping[int, tuple[bool, bool]]
    unconfirmed: bool = False
    bonds: Mapping[str, Bond] = field(default_factory=dict)
    known: Mapping[str, str] = field(default_factory=dict)
    """The names and MAC addresses of the host's NICs at the last bootstrap."""
    lost: Mapping[int, int] = field(default_factory=dict)
    """The packet loss in percent, keyed by cable index."""


async def condition(cluster: Cluster) -> Condition:
    """Ping over every cable from both ends, with small and full-size packets, and return the condition."""
    topology = cluster.topology
    answers, silent = split(await cluster.each(lambda node, host: answer_or_error(_read_status(topology, node, host))))
    if not answers:
        return no_answer(silent)
    deaf = await direction.one_way_cables(
        topology, {name: cluster.hosts[name] for name in answers}, _cables(topology, answers)[0]
    )
    return derive_condition(topology, answers, silent, deaf)


async def _read_status(topology: Topology, node: Node, host: Host) -> HostStatus:
    ways = [Direction(topology.cables[port.cable], node, port) for port in node.ports]
    asking = [_answers(host, way.ping(size)) for way in ways for size in (SMALL, way.size)]
    measuring = asyncio.gather(asyncio.gather(*asking), asyncio.gather(*(loss.percent(host, way) for way in ways)))
    shown, unconfirmed, found, known, (pings, losses) = await asyncio.gather(
        host.query(SHOW_ADDRESSES),
        deadman.unconfirmed(host),
        bonds.read_bonds(node, host),
        names(node, host),
        measuring,
    )
    lost = {way.port.cable: percent for way, percent in zip(ways, losses, strict=True) if percent}
    answers = {way.port.cable: (pings[2 * n], pings[2 * n + 1]) for n, way in enumerate(ways)}
    return HostStatus(
        parse_output(host.name, SHOW_ADDRESSES, links, shown.stdout), answers, unconfirmed, found, known, lost
    )


async def _answers(host: Host, argv: list[str]) -> bool:
    return (await host.query(argv, ok=None)).ok


def derive_condition(
    topology: Topology, looks: Mapping[str, HostStatus], silent: Mapping[str, Part], deaf: Mapping[int, End]
) -> Condition:
    """Derive the condition of the links layer. `deaf` maps each one-way cable to the end that receives nothing."""
    nodes = {node.name: node for node in topology.nodes}
    unplugged = _unplugged_cables(topology, looks)
    problems = [
        problem
        for name, look in looks.items()
        for problem in check(nodes[name], look.links, look.known, ignored_cables=unplugged)
    ]
    problems += [_unplugged_problem(topology.cables[index]) for index in sorted(unplugged)]
    every = {name: look.links for name, look in looks.items()}
    problems += [one for name, look in looks.items() for one in bonds.check(topology, nodes[name], look.bonds, every)]
    dead, narrow = _cables(topology, looks)
    problems += [direction.problem(topology, topology.cables[cable], end) for cable, end in deaf.items()]
    silence = sorted((dead | narrow) - deaf.keys() - unplugged)
    problems += [_problem(topology, looks, cable, narrow=cable in narrow) for cable in silence]
    lossy = _lossy(topology, looks)
    problems += lossy.values()
    pieces = [piece for piece in parts(topology, without_cables=dead) if piece & looks.keys()]
    count, whole = len(topology.cables), len(topology.cables) - len(dead | narrow | lossy.keys())
    noun = "connections" if any(cable.shared for cable in topology.cables) else "cables"
    details = {name: f"{sum(full for _, full in look.answers.values())} {noun}" for name, look in looks.items()}
    return Condition(
        State.BROKEN if len(pieces) > 1 else State.DEGRADED if problems else State.HEALTHY,
        f"{whole} of {count} {noun} carry their MTU"
        + _names(topology, dead, "dead")
        + _names(topology, narrow, "MTU too small")
        + _names(topology, set(lossy), "losing packets"),
        nodes={**host_parts(looks, problems, details), **silent},
        findings=tuple(_unconfirmed(topology, name) for name, look in looks.items() if look.unconfirmed),
        dead_cables=frozenset(dead),
        problems=tuple(problems),
    )


def _unplugged_cables(topology: Topology, looks: Mapping[str, HostStatus]) -> set[int]:
    """Return the indexes of the direct cables that have no carrier at either end, although both hosts answer."""

    def lacks_carrier(end: End) -> bool:
        link = looks[end.node].links.get(end.nic) if end.node in looks else None
        return link is not None and link.up and not link.carrier

    direct = {index: cable for index, cable in enumerate(topology.cables) if not cable.shared}
    return {index for index, cable in direct.items() if lacks_carrier(cable.a) and lacks_carrier(cable.b)}


def _unplugged_problem(cable: Cable) -> Problem:
    return Problem(
        cable.a.node,
        f"no carrier on {cable}",
        "a link",
        "neither end has a carrier",
        f"ip link show {cable.a.nic}",
        "Both hosts are running. Plug the cable in at both ends, or replace it.",
    ).with_alert("cable-down", cable=cable.label)


def _cables(topology: Topology, looks: Mapping[str, HostStatus]) -> tuple[set[int], set[int]]:
    """Return the indexes of the cables that carry no pings, and of the cables that carry only small packets."""
    dead, narrow = set(), set()
    for cable in set(range(len(topology.cables))).difference(*(look.lost for look in looks.values())):
        answers = [look.answers[cable] for look in looks.values() if cable in look.answers]
        if answers and not any(small for small, _ in answers):
            dead.add(cable)
        elif not all(full for _, full in answers):
            narrow.add(cable)
    return dead, narrow


def _lossy(topology: Topology, looks: Mapping[str, HostStatus]) -> dict[int, Problem]:
    """Return one problem for each cable that loses packets."""
    ends = ((topology.node(name), look.lost) for name, look in reversed([*looks.items()]))
    return {
        port.cable: loss.problem(topology, Direction(topology.cables[port.cable], node, port), lost[port.cable])
        for node, lost in ends
        for port in node.ports
        if port.cable in lost
    }


def _problem(topology: Topology, looks: Mapping[str, HostStatus], index: int, *, narrow: bool) -> Problem:
    cable = topology.cables[index]
    host = next(name for name, look in looks.items() if index in look.answers)
    node = topology.node(host)
    port = next(port for port in node.ports if port.cable == index)
    way = Direction(cable, node, port)
    return Problem(
        host,
        f"{cable} does not carry its MTU both ways" if narrow else f"no answer over {cable}",
        f"an answer of {cable.mtu} bytes from {port.peer_ip or port.peer}",
        "only smaller packets pass, in at least one direction" if narrow else "no answer",
        " ".join(way.ping(way.size)),
        "Compare the MTUs of both ends (`ip link`)."
        if narrow
        else _silence_advice(port.peer, is_running=port.peer in looks),
    ).with_alert("unequal-mtu" if narrow else "cable-down", cable=cable.label)


def _silence_advice(peer: str, *, is_running: bool) -> str:
    if is_running:
        return "Both hosts are running. Check that the cable connects the ports that the topology names."
    return f"Check that the cable is plugged in and that {peer} is switched on."


def _names(topology: Topology, cables: set[int], what: str) -> str:
    return f"; {what}: {', '.join(str(topology.cables[cable]) for cable in sorted(cables))}" if cables else ""


def _unconfirmed(topology: Topology, host: str) -> Finding:
    return Finding(
        UNCONFIRMED.name,
        host,
        f"{deadman.PENDING} exists",
        f"Wait up to {deadman.OUTAGE_DEADLINE:g} s for the host to roll the change back. "
        f"If the change remains, run `meshctl bootstrap {topology.source}`.",
        f"cat {deadman.PENDING}",
        leftover=True,
    )


STATUS = Status(condition=condition, known_issues=(UNCONFIRMED,))
