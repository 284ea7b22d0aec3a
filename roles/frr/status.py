"""Report the state of adjacencies, BFD sessions and routes, and any host or cable that routing avoids."""

import asyncio
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace

from meshctl.contract.advice import bootstrap_first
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
    worst,
)
from meshctl.contract.role import Problem
from meshctl.host.base import Host
from meshctl.services.network import firewall
from meshctl.topology import Node, Port, Topology
from meshctl.topology.shared_network import signs_ospf

from . import key, observing, parse, static
from .checks import RoutingState, routing_problems
from .igp import Igp, Interface, Speaker
from .igps import configured_protocols
from .observing import ping_problems

UNEQUAL_MTU = KnownIssue(
    "unequal-mtu",
    "The ends of a cable have different MTUs, so OSPF never gets past ExStart and the cable stays unused.",
)
DUPLICATE_ROUTER_ID = KnownIssue(
    "duplicate-router-id", "Two hosts have the same OSPF router id, so routes to both flap."
)
TRAFFIC_KEPT_AWAY = KnownIssue(
    "traffic-kept-away", "OSPF still avoids a host or cable because max-metric or a raised cost was never undone."
)
OTHER_KEY = KnownIssue(
    "other-routing-key",
    "A host signs OSPF packets with a different key, so the other hosts drop its packets and it learns no routes.",
)
NOT_SIGNING = KnownIssue(
    "ospf-not-signed", "OSPF is not signed on a shared switch, so other machines there can divert the mesh's traffic."
)
_STUCK = frozenset({"ExStart", "Exchange"})


@dataclass(frozen=True, slots=True)
class HostStatus:
    """The routing status of one host.

    `speakers` maps each protocol's label to the state of its daemon, or to None if the daemon does not answer.
    """

    routing: RoutingState
    speakers: Mapping[str, Speaker | None] = field(default_factory=dict)
    rulesets: tuple[firewall.Ruleset, ...] = ()
    """The host's packet filter rules that drop some of the mesh's packets."""


async def condition(cluster: Cluster) -> Condition:
    """Query all hosts and return the health of the routing layer.

    Reading the routing state takes two commands per host. If OSPF packets are signed, a third command checks the key.
    """
    topology = cluster.topology
    if not configured_protocols(topology):
        return await _static(cluster)
    answers, silent = split(await cluster.each(lambda node, host: answer_or_error(_read_status(topology, node, host))))
    if not answers:
        return no_answer(silent)
    found = derive_condition(topology, answers, silent, await _keys(cluster, answers))
    found = replace(found, findings=(*found.findings, *await _unsigned_by_default(cluster, answers)))
    return found if found.problems else await _with_ping_problems(cluster, answers, found)


async def _with_ping_problems(cluster: Cluster, answers: Mapping[str, HostStatus], found: Condition) -> Condition:
    """Ping between the hosts' loopback addresses, and return `found` with a problem added for each failure."""
    problems = await ping_problems(cluster.topology, {name: cluster.hosts[name] for name in answers})
    if not problems:
        return found
    return replace(
        found,
        state=worst(found.state, State.DEGRADED),
        problems=tuple(problems),
        nodes={**found.nodes, **host_parts({problem.host for problem in problems}, problems, {})},
    )


async def _static(cluster: Cluster) -> Condition:
    async def ask(node: Node, host: Host) -> list[Problem]:
        problems, rulesets = await asyncio.gather(
            static.problems(cluster.topology, node, host), firewall.probe_rulesets(cluster.topology, node, host)
        )
        return [*firewall.problems(node, rulesets), *problems]

    asking = cluster.each(lambda node, host: answer_or_error(ask(node, host)))
    found, silent = split(await asking)
    if not found:
        return no_answer(silent)
    problems = tuple(problem for own in found.values() for problem in own)
    return Condition(
        State.DEGRADED if problems or silent else State.HEALTHY,
        f"static routes, {len(problems)} problems" if problems else "static routes",
        nodes={**host_parts(found, problems, {}), **silent},
        problems=problems,
    )


async def _keys(cluster: Cluster, answers: Mapping[str, HostStatus]) -> Mapping[str, tuple[str, ...]]:
    if not signs_ospf(cluster.topology):
        return {}
    return await key.other_keys({name: cluster.hosts[name] for name in answers})


async def _unsigned_by_default(cluster: Cluster, answers: Mapping[str, HostStatus]) -> list[Finding]:
    """Report hosts that do not sign although that is the default. This fails no gate, so maintenance stays possible."""
    topology = cluster.topology
    if not signs_ospf(topology) or topology.ospf.requires_signing:
        return []
    unsigned = [name for name, status in answers.items() if _lacks_key_chain(topology.node(name), status)]
    if not unsigned:
        return []
    fix = bootstrap_first(f"Run `meshctl bootstrap {topology.source}`. It interrupts no traffic.")
    if old := await key.hosts_unable_to_sign({name: cluster.hosts[name] for name in answers}):
        fix = (
            f"FRR on {', '.join(old)} is too old to sign. Upgrade to Debian 13 or Ubuntu 26.04 "
            f"(docs/how-to/upgrade.md), and run `meshctl bootstrap {topology.source}`. To stay unsigned, write "
            "`ospf: {authentication: none}` and `accept: [unsigned-ospf]` in the topology."
        )
    evidence = f"OSPF packets are not signed on {', '.join(unsigned)}"
    return [NOT_SIGNING.on(unsigned[0], evidence, fix, "vtysh -c 'show ip ospf interface'")]


def _lacks_key_chain(node: Node, status: HostStatus) -> bool:
    nics = {port.nic for port in node.ports}
    interfaces = (entry for speaker in status.speakers.values() if speaker for entry in speaker.interfaces.items())
    return any(nic in nics and not interface.signed for nic, interface in interfaces)


async def _read_status(topology: Topology, node: Node, host: Host) -> HostStatus:
    details = [show for igp in configured_protocols(topology) for show in igp.details]
    (routing, answers), rulesets = await asyncio.gather(
        observing.read_routing(topology, node, host, *details), firewall.probe_rulesets(topology, node, host)
    )
    return HostStatus(routing, _speakers(topology, answers), rulesets)


def _speakers(topology: Topology, answers: Sequence[object]) -> Mapping[str, Speaker | None]:
    return {igp.label: igp.speaker(answers) for igp in configured_protocols(topology)}


def host_status(topology: Topology, answers: Sequence[object], routes: tuple[parse.Route, ...]) -> HostStatus:
    """Build a host's routing status from vtysh's answers and the kernel's routes."""
    return HostStatus(observing.routing_state(topology, answers, routes), _speakers(topology, answers))


def derive_condition(
    topology: Topology, looks: Mapping[str, HostStatus], silent: Mapping[str, Part], keys: Mapping[str, tuple[str, ...]]
) -> Condition:
    """Derive the health of routing from the status of each host.

    Routing is broken if a reachable host has no neighbours. `keys` maps each host with a different OSPF authentication
    key to the hosts that use the most common key.
    """
    nodes = {node.name: node for node in topology.nodes}
    problems = [
        problem for name, look in looks.items() for problem in routing_problems(topology, nodes[name], look.routing)
    ]
    problems = _behind_filters(nodes, looks, problems)
    igps = configured_protocols(topology)
    full = {name: sum(_full(igp, look) for igp in igps) for name, look in looks.items()}
    wanted = len(igps) * sum(len(node.ports) for node in topology.nodes)
    lonely = [name for name, count in full.items() if not count and nodes[name].ports]
    state = State.BROKEN if lonely else State.DEGRADED if problems or silent else State.HEALTHY
    return Condition(
        state,
        f"{sum(full.values())} of {wanted} adjacencies {igps[0].up}"
        + (f"; none on {', '.join(lonely)}" if lonely else ""),
        nodes={**host_parts(looks, problems, {name: _neighbours(count) for name, count in full.items()}), **silent},
        findings=(*diagnose(topology, looks), *(_other_key(topology, name, same) for name, same in keys.items())),
        problems=tuple(problems),
        closed=frozenset(name for name, look in looks.items() if any(one.closes for one in look.rulesets)),
    )


def _behind_filters(
    nodes: Mapping[str, Node], looks: Mapping[str, HostStatus], problems: list[Problem]
) -> list[Problem]:
    """Return a problem for each packet filter that drops mesh traffic, and the `problems` that have other causes.

    Routing problems that involve a host with such a filter are omitted, because the filter is their cause. The filter's
    problem raises their alerts.
    """
    dropping = {name for name, look in looks.items() if any(one.blocks and not one.at_boot for one in look.rulesets)}
    found = [problem for name, look in looks.items() for problem in firewall.problems(nodes[name], look.rulesets)]
    others = [one for one in problems if dropping.isdisjoint({one.host, *one.what.split()})]
    alerts = tuple(alert for problem in problems if problem not in others for alert in problem.alerts)
    return [replace(problem, alerts=alerts) if problem.host in dropping else problem for problem in found] + others


def _neighbours(count: int) -> str:
    return f"{count} neighbour{'' if count == 1 else 's'}"


def _full(igp: Igp, look: HostStatus) -> int:
    return sum(adjacency.state == igp.up for adjacency in look.routing.adjacencies.get(igp.label) or ())


def diagnose(topology: Topology, looks: Mapping[str, HostStatus]) -> Iterator[Finding]:
    """Yield the known routing issues that are detected on the hosts."""
    for igp in configured_protocols(topology):
        for node in topology.nodes:
            speaker = looks[node.name].speakers.get(igp.label) if node.name in looks else None
            if speaker:
                yield from _mtu_findings(topology, igp, node, looks)
                yield from _identity(topology, igp, node, speaker)
                yield from _diversion_findings(topology, igp, node, speaker)


def _other_key(topology: Topology, host: str, same: tuple[str, ...]) -> Finding:
    return Finding(
        OTHER_KEY.name,
        host,
        f"the OSPF authentication key differs from the key of {', '.join(same)}",
        bootstrap_first(
            f"Run `meshctl bootstrap {topology.source}` to install the key from your state directory on every host."
        ),
        "vtysh -c 'show running-config' | sed -n 's/^ *key-string //p' | sha256sum",
    )


def _mtu_findings(topology: Topology, igp: Igp, node: Node, looks: Mapping[str, HostStatus]) -> Iterator[Finding]:
    """Report each cable on which this node has a smaller MTU than its peer. Unknown MTUs are ignored."""
    for port in node.ports:
        mine, other = _mtu(looks, igp, node.name, port.nic), _mtu(looks, igp, port.peer, port.peer_nic)
        if mine and other and mine < other:
            state = _state(looks[node.name], igp, port) or "no neighbour"
            stuck = "is stuck" if state in _STUCK else "will be stuck in ExStart after its next restart"
            yield Finding(
                UNEQUAL_MTU.name,
                node.name,
                f"{node.name}:{port.nic} has MTU {mine}, {port.peer}:{port.peer_nic} has {other}; "
                f"the adjacency is {state} and {stuck}",
                bootstrap_first(
                    f"Run `meshctl bootstrap {topology.source}` to set the MTU of both ends to {port.mtu}. "
                    f"Check what else changes the MTU on {node.name}."
                ),
                f"ip link show {port.nic}; vtysh -c '{igp.neighbours.removesuffix(' json')}'",
            ).with_alert(UNEQUAL_MTU.name, cable=topology.cables[port.cable].label)


def _mtu(looks: Mapping[str, HostStatus], igp: Igp, host: str, nic: str) -> int | None:
    speaker = looks[host].speakers.get(igp.label) if host in looks else None
    return speaker.interfaces[nic].mtu if speaker and nic in speaker.interfaces else None


def _state(look: HostStatus, igp: Igp, port: Port) -> str:
    seen = look.routing.adjacencies.get(igp.label) or ()
    states = [a.state for a in seen if (a.nic, a.address) == (port.nic, igp.address(port))]
    return states[0] if states else ""


def _identity(topology: Topology, igp: Igp, node: Node, speaker: Speaker) -> Iterator[Finding]:
    routers = igp.routers(topology, node)
    if speaker.router not in routers:
        yield Finding(
            DUPLICATE_ROUTER_ID.name,
            node.name,
            f"the {igp.label} router id is {speaker.router} instead of {min(routers)}",
            f"{_new_id(igp, node)}`meshctl bootstrap {topology.source}` writes frr.conf again.",
            f"vtysh -c '{igp.details[0].removesuffix(' json')}'",
        )


def _new_id(igp: Igp, node: Node) -> str:
    """Return advice on resetting the OSPF router id. Bootstrap only reloads FRR, and a reload keeps the old id."""
    if not (family := {"ospfd": "ip", "ospf6d": "ipv6"}.get(igp.daemon)):
        return ""
    name = igp.daemon.removesuffix("d")
    lines = ("configure", f"router {name}", f"{name} router-id {node.router_id}", f"do clear {family} {name} process")
    return f"On that host, run `vtysh {' '.join(f'-c {line!r}' for line in lines)}`. Then "


def _diversion_findings(topology: Topology, igp: Igp, node: Node, speaker: Speaker) -> Iterator[Finding]:
    raised = [nic for nic, cost in _raised_costs(node, speaker).items() if cost]
    if speaker.avoided or raised:
        what = f"`{igp.avoid}`" if speaker.avoided else f"a raised cost on {', '.join(raised)}"
        yield Finding(
            TRAFFIC_KEPT_AWAY.name,
            node.name,
            f"traffic is diverted because {igp.daemon} has {what}",
            bootstrap_first(
                f"Run `meshctl bootstrap {topology.source}` to restore the routing configuration from the topology."
            ),
            f"vtysh {' '.join(f'-c {show!r}' for show in igp.details)}",
            leftover=True,
        )


def _raised_costs(node: Node, speaker: Speaker) -> dict[str, bool]:
    """Return, for each NIC, whether its routing cost is higher than expected.

    The expected cost is the value in the topology. Without such a value, it is the default cost for the NIC's speed.
    """
    seen = {port.nic: (port, speaker.interfaces.get(port.nic)) for port in node.ports}
    return {
        nic: found is not None and found.cost > (port.cost or default_cost(found))
        for nic, (port, found) in seen.items()
    }


def default_cost(interface: Interface) -> int:
    """Return the default cost for the interface's speed, or its current cost if the speed is unknown."""
    return interface.cost if interface.bandwidth is None else max(1, 100_000 // max(1, interface.bandwidth))


STATUS = Status(
    condition=condition, known_issues=(UNEQUAL_MTU, DUPLICATE_ROUTER_ID, TRAFFIC_KEPT_AWAY, OTHER_KEY, NOT_SIGNING)
)
