"""`remove`: data and instances leave a host first, then it leaves every layer, then all hosts' configuration.

A host that is down is only removed from the cluster. One that runs is drained as for maintenance, loses what meshctl
made, and is then removed in the same way.
"""

import asyncio
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from meshctl.condition.gather import examine
from meshctl.condition.hosts import AbsentHost
from meshctl.condition.margin import may_fail
from meshctl.contract.ability import OnHost
from meshctl.contract.cluster import Cluster
from meshctl.contract.maintenance import Maintenance
from meshctl.contract.membership import Membership
from meshctl.contract.role import Role
from meshctl.engine.abilities import layers
from meshctl.engine.discovery import roles_of
from meshctl.engine.events import Report, Step
from meshctl.engine.plan import bootstrap_plan
from meshctl.engine.steps import for_node, in_turn, of_layer, on
from meshctl.errors import ConnectError, HostError, RefusedError
from meshctl.host.base import Host
from meshctl.operations.destroy import destruction
from meshctl.operations.evacuate import evacuation
from meshctl.operations.maintenance import PATIENCE
from meshctl.operations.membership import held, removing_member
from meshctl.operations.operation import Operation, Part, Parts, Session
from meshctl.topology import Node

ADVICE = (
    "Fix what is unhealthy first (meshctl doctor). To have fewer hosts than copies: add another host before, or state "
    "fewer copies (ceph.replicas) and bootstrap. For another machine in its place: meshctl replace."
)


@dataclass
class RemoveHost(Operation):
    """One host, up or down."""

    node: Node
    held: Mapping[str, list[str]] = field(default_factory=dict)
    """By layer, what was seen on the host before the question."""
    stale: Mapping[str, list[str]] = field(default_factory=dict)
    """By layer, stale entries: what the cluster lists and the host doesn't have."""
    missing: HostError | None = None
    """Why the host can't be asked."""

    async def run(self, session: Session) -> Report:
        """Everything that is left to do, by what the host holds now."""
        self._all_there(session.cluster)
        cluster = with_silent(session.cluster, self.node, self.missing)
        holds = {} if self.missing else await held(session.roles, self.node, cluster)
        parts = list(self.parts(session.roles, cluster, holds))
        run = Parts(replace(session, cluster=cluster), [part for part, _ in parts])
        for part, seen in parts:
            if not await run.one(part, seen):
                break
        report = run.end()
        name = self.node.name
        advice = f"take {name} and its cables out of the topology file: a bootstrap would add it again"
        advice += "; then run one, for the hosts' timers to know" if cluster.topology.timers else ""
        return replace(report, notes=(*report.notes, *([advice] if report.ok else [])))

    def parts(
        self, roles: Sequence[Role], cluster: Cluster, holds: Mapping[str, list[str]]
    ) -> Iterator[tuple[Part, Cluster]]:
        """What is done, each with the cluster as it is seen for it."""
        node, topology = self.node, cluster.topology
        serves = any(layer.offers.drain and layer.name in holds for layer in layers(roles, Maintenance))
        yield [on(node, "may-leave", self._may_leave(roles, serves=serves), shown="may leave")], cluster
        if serves:
            yield leaving(roles, node), cluster
            yield evacuation(roles, node), cluster
        if holds:
            alone = replace(topology, nodes=(node,))
            yield clearing(roles, node), replace(cluster, topology=alone, hosts={node.name: cluster.host(node)})
        yield in_turn(removing_member(roles, node), *purging(roles, node)), cluster
        rest = topology.without(node.name)
        staying = {name: host for name, host in cluster.hosts.items() if name != node.name}
        yield bootstrap_plan(rest, roles_of(rest)).order(), replace(cluster, topology=rest, hosts=staying)

    def _may_leave(self, roles: Sequence[Role], *, serves: bool) -> OnHost:
        """Refuses when the others can't do without the host permanently."""
        away = None if serves else self.missing or HostError(self.node.name, "it was removed already")

        async def refuse(node: Node, _host: Host, cluster: Cluster) -> None:
            if reasons := await blockers(roles, node, cluster, {node.name: away} if away else {}):
                raise RefusedError(
                    node.name,
                    f"the others can't do without it: {'; '.join(reasons)}",
                    advice=ADVICE,
                )

        return refuse

    def _all_there(self, cluster: Cluster) -> None:
        """Raise ConnectError for a host that was lost since the question."""
        for node in cluster.topology.nodes:
            if node.name not in cluster.hosts and not (self.missing and node == self.node):
                raise ConnectError(node.name, "it answered before you were asked, and no longer does")

    def as_json(self) -> dict[str, Any]:
        """The node, what it held, and what the cluster counted that it didn't hold."""
        return {"node": self.node.name, "held": dict(self.held), "forgotten": dict(self.stale)}


def leaving(roles: Sequence[Role], node: Node) -> list[Step]:
    """Instances and data leave, each layer after those that work on it; the host serves meanwhile."""
    able = [layer for layer in reversed(layers(roles, Membership)) if layer.offers.leave]
    return [
        of_layer(one.name, "leave", node, one.offers.leave, [other.name for other in able if one.name in other.below])
        for one in able
        if one.offers.leave
    ]


def clearing(roles: Sequence[Role], node: Node) -> list[Step]:
    """Remove what meshctl made on the host. For a cluster that is this host alone."""
    # The layers' own names come later, in the others' bootstrap.
    return [replace(step, role=f"clear {step.role}") for step in destruction(roles, [node])]


def purging(roles: Sequence[Role], node: Node) -> list[Step]:
    """What belongs to the name, not to the machine."""
    able = [(one.name, one.offers.purge_name) for one in layers(roles, Membership) if one.offers.purge_name]
    return [of_layer(name, "purge from", node, for_node(purge)) for name, purge in able]


async def blockers(roles: Sequence[Role], node: Node, cluster: Cluster, missing: Mapping[str, HostError]) -> list[str]:
    """Why the others can't do without the host permanently."""
    asked = [layer.offers.blockers for layer in layers(roles, Membership) if layer.offers.blockers]
    found = await asyncio.gather(*(ask(node, cluster) for ask in asked))
    examined = await examine(cluster, missing, patience=cluster.topology.timeouts.stretched(PATIENCE))
    return [*(reason for reasons in found for reason in reasons), *map(str, may_fail(examined.facts, node.name))]


def with_silent(cluster: Cluster, node: Node, why: HostError | None) -> Cluster:
    """The cluster with a host in the node's place that only says why it can't be reached."""
    if why is None:
        return cluster
    hosts: dict[str, Host] = {**cluster.hosts, node.name: AbsentHost(node.name, why)}
    return replace(cluster, hosts=hosts)
