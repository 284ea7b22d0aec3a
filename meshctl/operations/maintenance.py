"""The steps that drain a host for maintenance and return it to service. Several operations use these steps.

A role is drained before the roles that it depends on, for example Incus before Ceph. The roles are restored
in the opposite order. Independent roles are handled concurrently. See `meshctl/engine/abilities.py`.
"""

import asyncio
from collections.abc import Awaitable, Callable, Sequence

from meshctl.condition.gather import examine
from meshctl.condition.margin import LATE_REPLIES, may_fail
from meshctl.contract.ability import OnHost
from meshctl.contract.cluster import Cluster
from meshctl.contract.maintenance import Maintenance
from meshctl.contract.role import Role
from meshctl.engine.abilities import Provider, providers
from meshctl.engine.events import Step
from meshctl.engine.steps import host_step, in_turn, role_step
from meshctl.errors import RefusedError, WaitError
from meshctl.host.base import Host
from meshctl.operations.gates import health_gate, wait_for_gate
from meshctl.services.ceph import drain_watch
from meshctl.topology import Node

LASTING = 12.0
"""The number of seconds for which a problem must persist before it blocks maintenance.

Shorter problems are normal. If an Incus member misses one heartbeat, it is listed as offline until the next heartbeat
ten seconds later. A Ceph monitor election also takes a few seconds.
"""

BUSY = 180.0
"""The number of seconds for which hosts that answer late are asked again. They are often busy after a reboot."""

BUSY_ADVICE = "Run the command again when the hosts are less busy, or raise `timeouts.slow` in the topology."

PATIENCE = 45.0
"""The timeout for Ceph, OVN and the other roles to report their status, in seconds.

It is longer than for `meshctl status`, because a missing response causes maintenance to be refused.
"""


def survival_check(roles: Sequence[Role], node: Node) -> Step:
    """Return the step that refuses maintenance unless the cluster keeps working without the host."""

    async def ask(node: Node, _host: Host, cluster: Cluster) -> None:
        await refuse(node, cluster, lambda: blockers(roles, node, cluster))

    return host_step(node, "survives", ask)


def set_maintenance_steps(roles: Sequence[Role], node: Node) -> list[Step]:
    """Return the steps that notify roles such as Ceph that the host will be down only briefly."""
    found = providers(roles, Maintenance)
    able = [(one.name, one.offers.set_maintenance) for one in found if one.offers.set_maintenance]
    return [role_step(name, "set maintenance in", node, work) for name, work in able]


def watch_step(node: Node, name: str = "watch") -> Step:
    """Return the step after which the host undoes its drain by itself if a second failure blocks Ceph."""
    return host_step(node, name, drain_watch.start, shown="watch for a second failure")


def drain_steps(roles: Sequence[Role], node: Node) -> list[Step]:
    """Return the steps that drain a host in reverse dependency order, for example Incus before Ceph."""
    able = {one.name: one for one in reversed(providers(roles, Maintenance)) if one.offers.drain}
    return [
        role_step(
            name,
            "drain",
            node,
            _drain_action(one.offers.drain),
            [other.name for other in able.values() if name in other.below],
        )
        for name, one in able.items()
        if one.offers.drain
    ]


def restore_steps(roles: Sequence[Role], node: Node) -> list[Step]:
    """Return the steps that put a drained host back into service.

    Each role is restored only after the roles that it depends on have passed their health checks.
    """
    able = {one.name: one for one in providers(roles, Maintenance) if one.offers.restore}
    return [
        role_step(name, "restore", node, _restore_action(one), sorted(one.below & able.keys()))
        for name, one in able.items()
    ]


def cleanup_steps(roles: Sequence[Role], nodes: Sequence[Node]) -> list[Step]:
    """Return the steps that restore hosts that an interrupted run or an evacuation has left drained.

    All hosts are handled concurrently, and then all health checks run. Usually there is nothing to restore. These steps
    do not migrate instances. `return_instances_steps` does that at the end of the run.
    """

    async def undo(node: Node, host: Host, cluster: Cluster) -> None:
        for provider in providers(roles, Maintenance):
            if provider.offers.restore:  # skip the gate, because other hosts may still be restoring this role
                await provider.offers.restore(node, host, cluster)

    return in_turn(
        (host_step(node, "leftovers", undo) for node in nodes), health_gate(roles, name="leftovers", poll=0.3)
    )


def return_instances_steps(roles: Sequence[Role], nodes: Sequence[Node]) -> list[Step]:
    """Return the steps that move evacuated instances back to their original hosts, one host at a time."""

    async def bring_back(node: Node, host: Host, cluster: Cluster) -> None:
        for provider in providers(roles, Maintenance):
            if provider.offers.bring_back:
                await provider.offers.bring_back(node, host, cluster)

    return in_turn(*(host_step(node, "returns", bring_back, shown="instances return") for node in nodes))


def _drain_action(drain_role: OnHost) -> OnHost:
    async def drain(node: Node, host: Host, cluster: Cluster) -> None:
        await drain_role(node, host, cluster)
        await drain_watch.require_drained(host, cluster)

    return drain


def _restore_action(provider: Provider[Maintenance]) -> OnHost:
    async def restore(node: Node, host: Host, cluster: Cluster) -> None:
        if provider.offers.restore:
            await provider.offers.restore(node, host, cluster)
        if provider.offers.bring_back:
            await provider.offers.bring_back(node, host, cluster)
        await wait_for_gate(provider.role, cluster)

    return restore


async def refuse(
    node: Node, cluster: Cluster, ask: Callable[[], Awaitable[list[str]]], lasting: float = LASTING
) -> None:
    """Wait until the host can be stopped safely, and raise RefusedError if the wait times out.

    `ask` returns the reasons why the host cannot be stopped. `lasting` is the timeout in seconds.
    """

    async def reasons() -> str:
        return "; ".join(await ask())

    async def reasons_after(seconds: float) -> str:
        try:
            await cluster.host(node).until("the host to be safe to stop", reasons, timeout=seconds, every=1.0)
        except WaitError as error:
            return error.seen or error.message
        return ""

    seen = await reasons_after(lasting)
    if seen.startswith(LATE_REPLIES):
        seen = await reasons_after(BUSY)
    if seen.startswith(LATE_REPLIES):
        raise RefusedError(node.name, seen.removeprefix(f"{LATE_REPLIES}: "), advice=BUSY_ADVICE)
    if seen:
        raise RefusedError(
            node.name,
            f"the cluster would not survive without this host: {seen}",
            advice=f"Fix these problems first. Run `meshctl doctor {cluster.topology.source}` for instructions.",
        )


async def blockers(roles: Sequence[Role], node: Node, cluster: Cluster) -> list[str]:
    """Return the reasons why the cluster would not keep working without the host, or an empty list.

    The cluster's redundancy (quorums, replicas, links) is checked first. The daemons' own checks, such as `ceph osd
    ok-to-stop`, then make the final decision.
    """
    examined = await examine(cluster, patience=cluster.topology.timeouts.stretched(PATIENCE))
    if reasons := [str(reason) for reason in may_fail(examined.facts, node.name)]:
        return reasons
    asked = [one.offers.blockers for one in providers(roles, Maintenance) if one.offers.blockers]
    own = await asyncio.gather(*(ask(node, cluster) for ask in asked))
    return [reason for found in own for reason in found]
