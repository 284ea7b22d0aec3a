"""Find routing problems in the state that a host reported."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field

from meshctl.contract.advice import bootstrap_first
from meshctl.contract.role import Problem
from meshctl.services.network import policyrules
from meshctl.topology import Node, Port, Topology
from meshctl.topology.shared_network import signs_ospf

from .igp import Igp, Interface
from .igps import configured_protocols
from .parse import HELD_METRIC, Adjacency, BfdPeer, Route
from .reach import ROUTES, loopbacks

LINK_LOCAL = "fe80:"
_UNIT = "frr.service"


@dataclass(frozen=True, slots=True)
class RoutingState:
    """The routing state of one host. A field is None or empty if its query got no answer."""

    adjacencies: Mapping[str, tuple[Adjacency, ...] | None]
    """The adjacencies of each routing protocol, keyed by the protocol's label."""
    bfd: tuple[BfdPeer, ...] | None
    routes: tuple[Route, ...] | None
    interfaces: Mapping[str, Mapping[str, Interface]] = field(default_factory=dict)
    """The interface settings of each routing protocol, keyed by protocol label and then by interface name.

    The settings are present only if they were queried.
    """
    daemons: frozenset[str] = frozenset()
    """The FRR daemons that answer; empty if unknown."""
    refused: frozenset[str] = frozenset()
    """Destinations of routes that the kernel refused."""
    detours: tuple[policyrules.Detour, ...] = ()


def routing_problems(topology: Topology, node: Node, look: RoutingState) -> Iterator[Problem]:
    """Yield the problems with one host's adjacencies, BFD sessions and kernel routes."""
    if look.daemons and "zebra" not in look.daemons:
        yield _zebra_problem(node)
    for igp in configured_protocols(topology):
        adjacencies = look.adjacencies.get(igp.label)
        if adjacencies is None:
            yield _no_answer_problem(node, igp.daemon, f"vtysh -c '{igp.neighbours}'")
        else:
            yield from _adjacencies(topology, node, igp, adjacencies)
        if topology.ospf.requires_signing and adjacencies is not None:
            yield from _unsigned(node, igp, look.interfaces.get(igp.label, {}))
    if look.bfd is None and topology.bfd.enabled:
        yield _no_answer_problem(node, "bfdd", "vtysh -c 'show bfd peers json'")
    elif look.bfd is not None and topology.bfd.enabled:
        yield from _bfd(topology, node, look.bfd)
    if look.routes is None:
        yield _no_answer_problem(node, "the kernel's routing table", " ".join(ROUTES))
    else:
        yield from _routes(topology, node, look)
        if any(route.metric == HELD_METRIC for route in look.routes):
            yield _held_routes_problem(node)
        yield from policyrules.detour_problems(
            topology, node, look.detours, {route.destination for route in look.routes}
        )


def _zebra_problem(node: Node) -> Problem:
    return Problem(
        node.name,
        "zebra is not running, so the kernel's routes will not be updated when a cable fails",
        expected="zebra among FRR's daemons",
        seen="only the other daemons are running",
        command="vtysh -c 'show daemons'",
        advice=bootstrap_first("Run bootstrap again to start FRR. `journalctl -u frr` shows why zebra stopped."),
        unit=_UNIT,
    ).with_alert("daemon-silent", subject="frr", host=node.name)


def _held_routes_problem(node: Node) -> Problem:
    return Problem(
        node.name,
        "a change of OSPF's authentication was interrupted, so the loss of a host would be noticed late",
        expected="only OSPF's routes to the other hosts",
        seen="temporary copies of these routes",
        command=f"ip route show metric {HELD_METRIC}",
        advice=bootstrap_first("Run bootstrap on all hosts to finish the change."),
    )


def unreachable_problem(topology: Topology, node: Node, address: str) -> Problem:
    """Describe the problem that a loopback address does not answer pings although a route to it exists."""
    other = next(n.name for n in topology.nodes if address in {str(n.loopback), str(n.loopback6)})
    source = node.loopback6 if ":" in address else node.loopback
    return Problem(
        node.name,
        f"{other}'s loopback does not answer",
        expected=f"{address} answers pings from {source}",
        seen="no answer within 1 s",
        command=f"ping -I {source} {address}",
        advice="The routes exist. Check for a firewall, or for a cable that works in one direction only.",
    )


def _no_answer_problem(node: Node, who: str, command: str) -> Problem:
    return Problem(
        node.name,
        f"{who} does not answer",
        expected="an answer in JSON",
        seen="no valid JSON",
        command=command,
        advice="Read `systemctl status frr` and `journalctl -u frr`.",
        unit=_UNIT,
    ).with_alert("daemon-silent", subject="frr", host=node.name)


def _adjacencies(topology: Topology, node: Node, igp: Igp, seen: tuple[Adjacency, ...]) -> Iterator[Problem]:
    by_end = {(a.nic, a.address): a for a in seen}
    for port in node.ports:
        adjacency = by_end.pop((port.nic, igp.address(port)), None)
        routers = igp.routers(topology, topology.node(port.peer))
        if not adjacency or adjacency.router not in routers or adjacency.state != igp.up:
            yield _bad_adjacency(topology, node, igp, port, adjacency)
    for stray in by_end.values():
        yield _stray(node, igp, stray)


def _unsigned(node: Node, igp: Igp, seen: Mapping[str, Interface]) -> Iterator[Problem]:
    for port in node.ports:
        if port.nic not in seen or not seen[port.nic].signed:
            yield Problem(
                node.name,
                f"{igp.label} packets on {port.nic} are not signed",
                expected="every packet is signed with the cluster's key",
                seen="no key chain on this interface",
                command=f"vtysh -c '{igp.interfaces.removesuffix(' json')}'",
                advice=bootstrap_first("Run bootstrap again to apply the topology's configuration to the interface."),
            )


def different_key_problem(host: str, same: tuple[str, ...]) -> Problem:
    """Describe the problem that `host` has a different OSPF authentication key than the hosts in `same`.

    The hosts in `same` drop all OSPF packets from `host`.
    """
    return Problem(
        host,
        "the OSPF authentication key differs from the key of the other hosts",
        expected=f"the key that {', '.join(same)} use",
        seen="a different key",
        command="vtysh -c 'show running-config' | sed -n 's/^ *key-string //p' | sha256sum",
        advice=bootstrap_first("Run bootstrap again to install the key from your state directory on every host."),
    )


def _bad_adjacency(topology: Topology, node: Node, igp: Igp, port: Port, seen: Adjacency | None) -> Problem:
    routers = igp.routers(topology, topology.node(port.peer))
    if seen is None:
        state = "no neighbour"
        key = ", the authentication key" if signs_ospf(topology) else ""
        advice = (
            f"Check the cable, then the hello and dead intervals{key} and the area on both ends "
            f"({port.peer}:{port.peer_nic})."
        )
    elif seen.router not in routers:
        state = f"router {seen.router}, {seen.state}"
        advice = f"The cable leads to a host other than {port.peer}, or {port.peer} has the wrong router id."
    else:
        state, advice = seen.state, "If the state stays at ExStart or Exchange, compare the MTUs of both ends."
    at = f" at {igp.address(port)}" if igp.address(port) else ""
    return Problem(
        node.name,
        f"{igp.label} adjacency with {port.peer} on {port.nic}",
        expected=f"router {min(routers)}{at}, {igp.up}",
        seen=state,
        command=f"vtysh -c '{igp.neighbours.removesuffix(' json')}'",
        advice=f"{advice} `journalctl -u frr` shows the reason.",
    ).with_alert("no-adjacency", cable=topology.cables[port.cable].label)


def _stray(node: Node, igp: Igp, seen: Adjacency) -> Problem:
    at = f" at {seen.address}" if seen.address else ""
    return Problem(
        node.name,
        f"unexpected {igp.label} neighbour on {seen.nic}",
        expected="only the neighbours of the topology",
        seen=f"router {seen.router}{at}, {seen.state}",
        command=f"vtysh -c '{igp.neighbours.removesuffix(' json')}'",
        advice=f"Find out which device runs {igp.label} on that link, or add its cable to the topology.",
    )


def _bfd(topology: Topology, node: Node, seen: tuple[BfdPeer, ...]) -> Iterator[Problem]:
    for igp in configured_protocols(topology):
        for port in node.ports:
            found = _session(igp, port, seen)
            if found != "up":
                yield Problem(
                    node.name,
                    f"BFD session with {port.peer} on {port.nic}",
                    expected="up",
                    seen=found,
                    command="vtysh -c 'show bfd peers'",
                    advice="BFD needs UDP port 3784 in both directions.",
                )


def _session(igp: Igp, port: Port, seen: tuple[BfdPeer, ...]) -> str:
    """Return the state of the BFD session on this port.

    If the routing protocol uses both IPv4 and IPv6, a session over either version is accepted. This is because a
    session keeps its original IP version for as long as the adjacency lasts.
    """
    here = [peer for peer in seen if peer.nic == port.nic]
    fit = [peer.status for peer in here if 6 in igp.families and peer.address.startswith(LINK_LOCAL)]  # noqa: PLR2004
    fit += [peer.status for peer in here if 4 in igp.families and peer.address == port.neighbour]  # noqa: PLR2004
    return "up" if "up" in fit else fit[0] if fit else "no session"


def _routes(topology: Topology, node: Node, look: RoutingState) -> Iterator[Problem]:
    # Use the kernel's routes, because vtysh keeps showing routes that another program has deleted.
    for igp in configured_protocols(topology):
        by_destination = {route.destination: route for route in look.routes or () if route.protocol in igp.kernel}
        for other in topology.nodes:
            for target, source in loopbacks(other, node, igp.families):
                route = by_destination.get(target)
                if other.name != node.name and (route is None or route.source != source):
                    refused = target in look.refused
                    yield _bad_route(node, other, igp, (target, source), route, refused=refused)


def _bad_route(
    node: Node, other: Node, igp: Igp, wanted: tuple[str, str], route: Route | None, *, refused: bool
) -> Problem:
    target, source = wanted
    if refused:
        seen = "refused by the kernel when FRR installed it"
        advice = bootstrap_first(
            "Run bootstrap again so that FRR reinstalls its routes. `journalctl -u frr` shows the kernel's reason."
        )
    elif route is None:
        seen = f"no {igp.label} route"
        advice = f"Check with `vtysh -c '{igp.database}'` that {other.name} advertises its loopback."
    else:
        seen = f"a route with source {route.source or 'address unset'}"
        advice = "Run `systemctl restart frr` on this host to restore the source address of its routes."
    return Problem(
        node.name,
        f"kernel route to {other.name}",
        expected=f"{target} by {igp.label} with source {source}",
        seen=seen,
        command=f"ip {'-6 ' if ':' in target else ''}route show {target}",
        advice=advice,
    )
