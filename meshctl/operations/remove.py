"""The `remove` command, which permanently removes a host from the cluster.

If the host is running, its data and instances are first moved to other hosts. It is then drained, and everything that
meshctl created on it is deleted. Whether the host is running or down, it is finally removed from Ceph, OVN, Incus and
the configuration of the other hosts.
"""

import asyncio
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from meshctl.agent import reserved
from meshctl.condition.gather import examine
from meshctl.condition.hosts import AbsentHost
from meshctl.condition.margin import LATE_REPLIES, Reason, may_fail
from meshctl.contract.ability import OnHost
from meshctl.contract.cluster import Cluster
from meshctl.contract.maintenance import Maintenance
from meshctl.contract.membership import Membership
from meshctl.contract.role import Role
from meshctl.engine.abilities import providers
from meshctl.engine.discovery import roles_of
from meshctl.engine.events import Report, Step
from meshctl.engine.limits import INFRASTRUCTURE
from meshctl.engine.plan import bootstrap_plan
from meshctl.engine.steps import for_node, host_step, in_turn, role_step
from meshctl.errors import ConnectError, HostError, RefusedError, WaitError
from meshctl.host.base import Host
from meshctl.host.wait import until
from meshctl.operations.destroy import destroy_steps
from meshctl.operations.evacuate import evacuation
from meshctl.operations.maintenance import BUSY, BUSY_ADVICE, PATIENCE
from meshctl.operations.membership import host_resources, remove_member_steps
from meshctl.operations.operation import Operation, Part, Parts, Session
from meshctl.services.voters import FEWEST
from meshctl.topology import Node, Topology
from meshctl.topology.duties import has_non_voters

ADVICE = (
    "Fix any health problems first (meshctl doctor). If fewer hosts than replicas would remain, add a host first, or "
    "lower ceph.replicas and run bootstrap. To put a new machine in this host's place, use meshctl replace."
)


@dataclass
class RemoveHost(Operation):
    """The operation that removes one host, whether it is running or down."""

    node: Node
    held: Mapping[str, list[str]] = field(default_factory=dict)
    """The resources that were on the host when the operator was asked to confirm, by role."""
    stale: Mapping[str, list[str]] = field(default_factory=dict)
    """The entries that the cluster still lists for the host although they no longer exist there, by role."""
    missing: HostError | None = None
    """The connection error if the host is unreachable."""

    @property
    def reserves(self) -> tuple[str, ...]:
        """The host, whose instances this operation moves itself, and whose absence is no reason for an alert."""
        return (reserved.host(self.node.name),)

    async def run(self, session: Session) -> Report:
        """Run the removal steps that are still needed, based on the current state of the host."""
        self._check_hosts_reachable(session.cluster)
        cluster = with_absent_host(session.cluster, self.node, self.missing)
        holds = {} if self.missing else await host_resources(session.roles, self.node, cluster)
        parts = list(self.parts(session.roles, cluster, holds))
        run = Parts(replace(session, cluster=cluster), [part for part, _ in parts])
        for part, seen in parts:
            if not await run.one(part, seen):
                break
        report = run.end()
        name = self.node.name
        advice = f"delete {name} and its cables from the topology file, or bootstrap will add the host again"
        advice += "; then run bootstrap to update the hosts' copy of it" if cluster.topology.hosts_run_meshctl else ""
        if self.node.voter and has_non_voters(cluster.topology):
            advice += f"; replace {name} in `voters` with another host, and run bootstrap"
        return replace(report, notes=(*report.notes, *([advice] if report.ok else [])))

    def parts(
        self, roles: Sequence[Role], cluster: Cluster, holds: Mapping[str, list[str]]
    ) -> Iterator[tuple[Part, Cluster]]:
        """Yield each list of steps, together with the view of the cluster that it runs on."""
        node, topology = self.node, cluster.topology
        serves = any(provider.offers.drain and provider.name in holds for provider in providers(roles, Maintenance))
        yield [host_step(node, "may-leave", self._may_leave(roles, serves=serves), shown="may leave")], cluster
        if serves:
            yield leave_steps(roles, node), cluster
            yield evacuation(roles, node), cluster
        if holds:
            alone = replace(topology, nodes=(node,))
            yield clear_steps(roles, node), replace(cluster, topology=alone, hosts={node.name: cluster.host(node)})
        yield in_turn(remove_member_steps(roles, node), *purge_steps(roles, node)), cluster
        rest = topology.without(node.name)
        staying = {name: host for name, host in cluster.hosts.items() if name != node.name}
        yield (
            bootstrap_plan(rest, roles_of(rest), INFRASTRUCTURE).order(),
            replace(cluster, topology=rest, hosts=staying),
        )

    def _may_leave(self, roles: Sequence[Role], *, serves: bool) -> OnHost:
        """Return an action that raises RefusedError if the cluster cannot tolerate the permanent loss of this host."""
        away = None if serves else self.missing or HostError(self.node.name, "the host was already removed")

        async def refuse(node: Node, _host: Host, cluster: Cluster) -> None:
            refuse_needed_host(cluster.topology, node, running=serves)
            if reasons := await blockers(roles, node, cluster, {node.name: away} if away else {}):
                raise RefusedError(
                    node.name,
                    f"the cluster cannot work without this host: {'; '.join(reasons)}",
                    advice=ADVICE,
                )

        return refuse

    def _check_hosts_reachable(self, cluster: Cluster) -> None:
        """Raise ConnectError if a host has become unreachable since the confirmation prompt."""
        for node in cluster.topology.nodes:
            if node.name not in cluster.hosts and not (self.missing and node == self.node):
                raise ConnectError(node.name, "the host has become unreachable since the confirmation prompt")

    def as_json(self) -> dict[str, Any]:
        """Return the node, its resources and its stale cluster entries for the JSON report."""
        return {"node": self.node.name, "held": dict(self.held), "forgotten": dict(self.stale)}


def refuse_needed_host(topology: Topology, node: Node, *, running: bool) -> None:
    """Raise RefusedError if another host must first take over the node's instances or its vote.

    A voter that is down can be removed, because the voters can only be changed while all hosts are up.
    """
    rest = topology.without(node.name)
    if rest.nodes and not rest.instance_hosts:
        advice = "Let another host run instances first, or use meshctl replace."
        raise RefusedError(node.name, "this is the only host that runs instances", advice=advice)
    if running and node.voter and has_non_voters(rest) and len(rest.voters) < FEWEST <= len(rest.nodes):
        names = ", ".join(one.name for one in sorted(rest.nodes, key=lambda one: not one.voter)[:FEWEST])
        edit = f"Write `voters: [{names}]` in {topology.source}"
        edit += f", give {node.name} `instances: false` instead of `witness: true`" if node.witness else ""
        advice = f"{edit}, and run bootstrap. Then remove the host."
        raise RefusedError(node.name, "fewer than three voters would remain", advice=advice)


def leave_steps(roles: Sequence[Role], node: Node) -> list[Step]:
    """Return the steps that move instances, and then data, off a host while the host is still in service."""
    able = [provider for provider in reversed(providers(roles, Membership)) if provider.offers.leave]
    return [
        role_step(one.name, "leave", node, one.offers.leave, [other.name for other in able if one.name in other.below])
        for one in able
        if one.offers.leave
    ]


def clear_steps(roles: Sequence[Role], node: Node) -> list[Step]:
    """Return the steps that delete what meshctl created on a host.

    These are the steps of `destroy`, so the caller must run them on a Cluster object that contains only this host.
    """
    # The steps get a prefix, because the later bootstrap of the other hosts uses the plain role names.
    return [replace(step, role=f"clear {step.role}") for step in destroy_steps(roles, [node])]


def purge_steps(roles: Sequence[Role], node: Node) -> list[Step]:
    """Return the steps that delete the remaining records of the node's name from the cluster.

    `meshctl replace` keeps these records, because the new machine takes over the name.
    """
    able = [(one.name, one.offers.purge_name) for one in providers(roles, Membership) if one.offers.purge_name]
    return [role_step(name, "purge from", node, for_node(purge)) for name, purge in able]


async def blockers(roles: Sequence[Role], node: Node, cluster: Cluster, missing: Mapping[str, HostError]) -> list[str]:
    """Return the reasons why the cluster cannot tolerate the permanent loss of this host."""
    asked = [provider.offers.blockers for provider in providers(roles, Membership) if provider.offers.blockers]
    found = await asyncio.gather(*(ask(node, cluster) for ask in asked))
    margin = await _margin_blockers(node, cluster, missing)
    return [*(reason for reasons in found for reason in reasons), *map(str, margin)]


async def _margin_blockers(node: Node, cluster: Cluster, missing: Mapping[str, HostError]) -> list[Reason]:
    """Return the reasons why the host must not fail now. Raise RefusedError if other hosts keep answering late."""
    timeouts = cluster.topology.timeouts
    reasons: list[Reason] = []

    async def late_replies() -> str:
        nonlocal reasons
        examined = await examine(cluster, missing, patience=timeouts.stretched(PATIENCE))
        reasons = may_fail(examined.facts, node.name)
        return "; ".join(reason.text for reason in reasons if reason.about == LATE_REPLIES)

    try:
        await until("the hosts to answer in time", late_replies, timeout=timeouts.stretched(BUSY), every=1.0)
    except WaitError as error:
        raise RefusedError(node.name, error.seen, advice=BUSY_ADVICE) from error
    return reasons


def with_absent_host(cluster: Cluster, node: Node, why: HostError | None) -> Cluster:
    """Return a copy of the cluster with a placeholder host for an unreachable node.

    `why` is the connection error, which the placeholder raises for every command.
    """
    if why is None:
        return cluster
    hosts: dict[str, Host] = {**cluster.hosts, node.name: AbsentHost(node.name, why)}
    return replace(cluster, hosts=hosts)
