"""The steps that change a host's membership in the cluster, for the `replace`, `add` and `remove` commands."""

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import replace

from meshctl.contract.cluster import Cluster
from meshctl.contract.membership import FAILURE_DETECTION, Membership, ask_if_reachable, despite_errors
from meshctl.contract.removal import Removal
from meshctl.contract.role import Role
from meshctl.engine.abilities import providers
from meshctl.engine.events import Step
from meshctl.engine.foresight import check_new_machine
from meshctl.engine.limits import INFRASTRUCTURE
from meshctl.engine.plan import bootstrap_plan
from meshctl.engine.steps import host_step, in_turn, role_step
from meshctl.errors import RefusedError
from meshctl.host.base import Host
from meshctl.host.wait import until
from meshctl.operations.fixed_values import refuse_changes
from meshctl.topology import Node, Topology

_ADDRESSES = ("ip", "-o", "address", "show")


async def stale_members(roles: Sequence[Role], node: Node, cluster: Cluster) -> Mapping[str, list[str]]:
    """Describe the entries that Ceph, OVN and Incus still have for a node's old machine, by role.

    An entry is stale if the node's current machine does not have the corresponding daemon or data. Queries are retried,
    because a database may be electing a new leader. Raises WaitError if the queries keep failing.
    """
    able = providers(roles, Membership)
    asked = {provider.name: provider.offers.stale_members for provider in able if provider.offers.stale_members}
    found: dict[str, list[str]] = {}

    async def query_role(name: str, ask: Callable[[Node, Host, Cluster], Awaitable[list[str]]]) -> None:
        async def attempt() -> str:
            found[name] = await ask(node, cluster.host(node), cluster)
            return ""

        await until(f"the role {name} to list its members", despite_errors(attempt), timeout=FAILURE_DETECTION)

    await asyncio.gather(*(query_role(name, ask) for name, ask in asked.items()))
    return {name: found[name] for name in asked if found[name]}


async def host_resources(roles: Sequence[Role], node: Node, cluster: Cluster) -> Mapping[str, list[str]]:
    """Describe what meshctl has created on a host, grouped by role in reverse dependency order."""
    asked = providers(roles, Removal)[::-1]
    found = await asyncio.gather(*(one.offers.holdings(node, cluster.host(node), cluster) for one in asked))
    return {one.name: what for one, what in zip(asked, found, strict=True) if what}


async def check_new_host(roles: Sequence[Role], node: Node, cluster: Cluster) -> None:
    """Check that a new machine is suitable for the node, before any host is changed. Raise an error if it is not."""
    await refuse_changes(cluster)
    await asyncio.gather(*(role.foresee(cluster) for role in roles))
    await check_new_machine(bootstrap_plan(cluster.topology, roles, INFRASTRUCTURE), cluster, node.name)


def remove_member_steps(roles: Sequence[Role], node: Node) -> list[Step]:
    """Return the steps that remove a node's old machine from each role, in dependency order.

    Storage and networking come before Incus, because instances can restart on other hosts only if both work.
    """
    able = [(one.name, one.offers.remove_member) for one in providers(roles, Membership) if one.offers.remove_member]
    steps = (role_step(name, "remove from", node, remove) for name, remove in able)
    return in_turn(host_step(node, "old-host-down", refuse_alive, shown="old host down"), *steps)


def rebuild_steps(topology: Topology, roles: Sequence[Role], node: Node) -> list[Step]:
    """Return the steps of a full bootstrap, with additional steps that wait for data recovery.

    For example, Ceph must finish its recovery before the roles that depend on Ceph are applied.
    """
    steps = dict(bootstrap_plan(topology, roles, INFRASTRUCTURE).steps)
    for provider in providers(roles, Membership):
        if provider.offers.wait_recovered and provider.role.is_in_topology():
            below = tuple(f"{name}.verify" for name in sorted({provider.name, *provider.offers.uses}))
            recovered = replace(role_step(provider.name, "wait for", node, provider.offers.wait_recovered), needs=below)
            for step in steps.values():
                if f"{provider.name}.verify" in step.needs:
                    steps[step.id] = replace(step, needs=(*step.needs, recovered.id))
            steps[recovered.id] = recovered
    return list(steps.values())


async def refuse_alive(node: Node, host: Host, cluster: Cluster) -> None:
    """Raise RefusedError if the old machine still responds on the node's loopback address in the mesh."""
    here = await ask_if_reachable(host, _ADDRESSES)
    if here and f" {node.loopback}/" in here.stdout:
        return
    others = [other for other in cluster.topology.nodes if other.name != node.name]
    ping = ["ping", "-n", "-q", "-c", "2", "-i", "0.2", "-W", "1", str(node.loopback)]
    results = await asyncio.gather(*(cluster.host(other).query(ping, ok=None) for other in others))
    if senders := [other.name for other, result in zip(others, results, strict=True) if result.ok]:
        raise RefusedError(
            node.name,
            f"{node.loopback} responds to pings from {', '.join(senders)} on the mesh, but is not an address of the "
            f"machine at {node.management}: the old host is still running",
            advice="Power off the old host first. To remove a running host instead, use meshctl remove.",
        )
