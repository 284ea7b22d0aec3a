"""Maintenance of a host, from drain to restore: the steps that several operations are made of.

Their order follows from the layers (`meshctl/engine/abilities.py`): drains go from the top down, restores from the
bottom up, and independent layers do it at the same time.
"""

import asyncio
from collections.abc import Awaitable, Callable, Sequence

from meshctl.condition.gather import examine
from meshctl.condition.margin import may_fail
from meshctl.contract.ability import OnHost
from meshctl.contract.cluster import Cluster
from meshctl.contract.maintenance import Maintenance
from meshctl.contract.role import Role
from meshctl.engine.abilities import Layer, layers
from meshctl.engine.events import Step
from meshctl.engine.steps import in_turn, of_layer, on
from meshctl.errors import RefusedError, WaitError
from meshctl.host.base import Host
from meshctl.operations.gates import healthy, passes
from meshctl.topology import Node

LASTING = 12.0
"""Seconds that a blocker must last. Incus lists a member that was late with one heartbeat as
offline until the next, ten seconds later; monitors elect for a few."""

PATIENCE = 45.0
"""Seconds for the layers to say how they are: more than `meshctl status` has, because here silence is a refusal."""


def survives(roles: Sequence[Role], node: Node) -> Step:
    """Refuses unless the cluster continues without the host."""

    async def ask(node: Node, _host: Host, cluster: Cluster) -> None:
        await refuse(node, cluster, lambda: blockers(roles, node, cluster))

    return on(node, "survives", ask)


def sets_maintenance(roles: Sequence[Role], node: Node) -> list[Step]:
    """The layers know that the host will be back soon."""
    found = layers(roles, Maintenance)
    able = [(one.name, one.offers.set_maintenance) for one in found if one.offers.set_maintenance]
    return [of_layer(name, "set maintenance in", node, work) for name, work in able]


def drains(roles: Sequence[Role], node: Node) -> list[Step]:
    """Everything off the host: each layer after all that work on it."""
    able = {one.name: one for one in reversed(layers(roles, Maintenance)) if one.offers.drain}
    return [
        of_layer(name, "drain", node, one.offers.drain, [other.name for other in able.values() if name in other.below])
        for name, one in able.items()
        if one.offers.drain
    ]


def restores(roles: Sequence[Role], node: Node) -> list[Step]:
    """What was drained is started again, each layer after all it works on, and its gate passes before the next."""
    able = {one.name: one for one in layers(roles, Maintenance) if one.offers.restore}
    return [
        of_layer(name, "restore", node, _restored(one), sorted(one.below & able.keys())) for name, one in able.items()
    ]


def leftovers(roles: Sequence[Role], nodes: Sequence[Node]) -> list[Step]:
    """On all hosts at once, undo what interrupted runs and earlier evacuations left, usually nothing; every gate.

    Instances stay where they are: `returns` brings them back at the end of the run.
    """

    async def undo(node: Node, host: Host, cluster: Cluster) -> None:
        for layer in layers(roles, Maintenance):
            if layer.offers.restore:  # without its gate: other hosts may be at the same
                await layer.offers.restore(node, host, cluster)

    return in_turn((on(node, "leftovers", undo) for node in nodes), healthy(roles, name="leftovers", poll=0.3))


def returns(roles: Sequence[Role], nodes: Sequence[Node]) -> list[Step]:
    """Bring back the instances that are still away from their hosts, one host after the other."""

    async def bring_back(node: Node, host: Host, cluster: Cluster) -> None:
        for layer in layers(roles, Maintenance):
            if layer.offers.bring_back:
                await layer.offers.bring_back(node, host, cluster)

    return in_turn(*(on(node, "returns", bring_back, shown="instances return") for node in nodes))


def _restored(layer: Layer[Maintenance]) -> OnHost:
    async def restore(node: Node, host: Host, cluster: Cluster) -> None:
        if layer.offers.restore:
            await layer.offers.restore(node, host, cluster)
        if layer.offers.bring_back:
            await layer.offers.bring_back(node, host, cluster)
        await passes(layer.role, cluster)

    return restore


async def refuse(
    node: Node, cluster: Cluster, ask: Callable[[], Awaitable[list[str]]], lasting: float = LASTING
) -> None:
    """Raise RefusedError with every reason that lasts for so many seconds."""

    async def reasons() -> str:
        return "; ".join(await ask())

    try:
        await cluster.host(node).until("no blocker", reasons, timeout=lasting, every=1.0)
    except WaitError as error:
        source = cluster.topology.source
        raise RefusedError(
            node.name,
            f"the cluster would not survive without it: {error.seen}",
            advice=f"Fix that first: `meshctl doctor {source}` says how.",
        ) from error


async def blockers(roles: Sequence[Role], node: Node, cluster: Cluster) -> list[str]:
    """Why the cluster would not continue without the host; nothing means that it would.

    The failure margin over all layers (quorums, copies, links), and then what the daemons themselves say
    (`ceph osd ok-to-stop`), which decide.
    """
    examined = await examine(cluster, patience=cluster.topology.timeouts.stretched(PATIENCE))
    if reasons := [str(reason) for reason in may_fail(examined.facts, node.name)]:
        return reasons
    asked = [one.offers.blockers for one in layers(roles, Maintenance) if one.offers.blockers]
    own = await asyncio.gather(*(ask(node, cluster) for ask in asked))
    return [reason for found in own for reason in found]
