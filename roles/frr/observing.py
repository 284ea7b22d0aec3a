"""Read the routing state of hosts.

The role's health check and `meshctl status` both use this code, so that their results agree.
"""

import asyncio
from collections.abc import Callable, Mapping, Sequence
from typing import Any, TypeVar

from meshctl.contract.role import Problem
from meshctl.host.base import Host
from meshctl.services.network import policyrules, vtysh
from meshctl.services.parsing import parse_output
from meshctl.topology import Node, Topology

from . import parse
from .checks import RoutingState, unreachable_problem
from .igps import configured_protocols
from .reach import loopbacks, route_commands
from .vty import RUNS

T = TypeVar("T")

PEERS = "show bfd peers json"

# The pings run in parallel, so the check takes as long as the slowest ping: 1 s if a host does not answer.
_PING = 'from=$1; shift; for to; do ping -n -q -c 1 -W 1 -I "$from" "$to" >/dev/null 2>&1 || echo "$to" & done; wait'


def state_command(topology: Topology, *more: str) -> tuple[str, ...]:
    """Return a single vtysh command line that runs all queries for the routing state.

    Starting vtysh takes longer than all the queries together, so the role's `apply` method uses this command line too.
    vtysh aborts at the first query for a daemon that is not running. The queries that need no particular daemon
    therefore come first.
    """
    igps = configured_protocols(topology)
    shows = [*(igp.neighbours for igp in igps), PEERS, *(show for igp in igps for show in igp.found)]
    shows += [igp.interfaces for igp in igps if topology.ospf.requires_signing and igp.interfaces not in more]
    return vtysh.show_command(*RUNS, *shows, *more, "show ip prefix-list", "show ipv6 prefix-list")


async def read_routing(topology: Topology, node: Node, host: Host, *more: str) -> tuple[RoutingState, tuple[Any, ...]]:
    """Return a host's routing state and all of vtysh's answers, including those to the commands in `more`."""
    queries = [host.query(argv, ok=None) for argv in (state_command(topology, *more), *route_commands(topology))]
    detours, (result, *routes) = await asyncio.gather(
        policyrules.find_detours(topology, node, host), asyncio.gather(*queries)
    )
    tables = [_parse_or_none(parse.routes, table.stdout) for table in routes]
    kernel_routes = tuple(route for table in tables for route in table or ()) if None not in tables else None

    def answers(text: str) -> tuple[RoutingState, tuple[Any, ...]]:
        found = vtysh.answers(text)
        return routing_state(topology, found, kernel_routes, detours, parse.daemons(text)), found

    return parse_output(host.name, result.argv, answers, result.stdout)


def routing_state(
    topology: Topology,
    answers: Sequence[Any],
    routes: tuple[parse.Route, ...] | None,
    detours: tuple[policyrules.Detour, ...] = (),
    daemons: frozenset[str] = frozenset(),
) -> RoutingState:
    """Build a host's routing state from vtysh's answers and the kernel's routes."""
    igps = configured_protocols(topology)
    speakers = {igp.label: igp.speaker(answers) for igp in igps}
    lists = [answer for answer in answers if isinstance(answer, list)]
    return RoutingState(
        {igp.label: igp.adjacencies(answers) for igp in igps},
        _parse_or_none(parse.bfd_peers, lists[0]) if lists else None,
        routes,
        {label: speaker.interfaces for label, speaker in speakers.items() if speaker},
        daemons,
        parse.refused_destinations(answers),
        detours,
    )


async def ping_problems(topology: Topology, hosts: Mapping[str, Host]) -> list[Problem]:
    """Ping between the loopbacks of all given hosts, and return a problem for each unanswered ping."""
    nodes = [node for node in topology.nodes if node.name in hosts]
    found = await asyncio.gather(*(_unreachable_loopbacks(node, nodes, hosts[node.name]) for node in nodes))
    return [unreachable_problem(topology, node, to) for node, silent in zip(nodes, found, strict=True) for to in silent]


async def _unreachable_loopbacks(node: Node, nodes: Sequence[Node], host: Host) -> tuple[str, ...]:
    pairs = [pair for other in nodes if other.name != node.name for pair in loopbacks(other, node, {4, 6})]
    queries = []
    for source in sorted({source for _, source in pairs}):
        targets = [target for target, own in pairs if own == source]
        queries.append(host.query(["sh", "-c", _PING, "sh", source, *targets]))
    return tuple(word for result in await asyncio.gather(*queries) for word in result.stdout.split())


def _parse_or_none(parser: Callable[[Any], T], output: Any) -> T | None:
    try:
        return parser(output)
    except ValueError:
        return None  # `routing_problems` reports the missing answer.
