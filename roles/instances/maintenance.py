"""During maintenance, instances are moved off a host before Incus stops and moved back after it has started."""

from collections.abc import Iterable, Sequence
from dataclasses import replace

from meshctl.agent.instances import marks
from meshctl.agent.instances.inventory import Instance, Inventory
from meshctl.contract.cluster import Cluster
from meshctl.contract.maintenance import STOP_TIMEOUT, Action, Maintenance, Move, any_other_host
from meshctl.contract.membership import despite_errors
from meshctl.host.base import Host
from meshctl.services.incus.database import read_inventory
from meshctl.topology import Node

from . import dead_daemon, shutdown, survey
from .evacuation import Evacuation
from .movers import Movers, wait_for_earlier_runs
from .planning import Decision


async def forecast(cluster: Cluster, drained: Sequence[Node], restored: Sequence[Node]) -> list[Move]:
    """Return what would happen to each instance if the hosts were drained and restored one after another.

    The migration back to a restored host is listed only for instances that were evacuated before this run.
    """
    if drained and cluster.topology.is_single_host:
        return await shutdown.forecast(cluster, must_start=True)
    _, inventory = await survey.inventory_from_any_host([*cluster.hosts.values()])
    for node in drained:
        await dead_daemon.refuse_evacuation(cluster, cluster.host(node), inventory)
    planner = await survey.planner(cluster, [node.name for node in (*drained, *restored)], inventory)
    away = {one.id: one.origin for one in inventory.instances if one.origin not in {"", one.member}}
    for node in restored:
        if node.name in inventory.members:
            inventory.members[node.name].in_service = inventory.members[node.name].online = True
    decisions: list[Decision] = []
    for node in dict.fromkeys((*drained, *restored)):
        decisions += planner.plan_evacuation(node.name) if node in drained else []
        returning = list(planner.plan_return(node.name)) if node in restored else []
        decisions += [one for one in returning if one.instance.id in away]
    return [replace(one.move, origin=away.get(one.instance.id, "")) for one in decisions]


async def drain(node: Node, host: Host, cluster: Cluster) -> None:
    """Move or stop the host's instances."""
    del host
    await wait_for_database(any_other_host(node, cluster))
    await Evacuation(node, cluster).run()


async def wait_for_database(host: Host) -> None:
    """Wait until the Incus database responds. It is unavailable for a few seconds after its leader has stopped."""

    async def query_database() -> str:
        await read_inventory(host)
        return ""

    await host.until("the Incus database", despite_errors(query_database), timeout=STOP_TIMEOUT)


async def restore(node: Node, host: Host, cluster: Cluster) -> None:
    """Start the instances that were stopped on the host for its maintenance."""
    await wait_for_earlier_runs(cluster)
    inventory, movers = await read_inventory(host), Movers(cluster)
    waiting = [one for one in inventory.on(node.name) if marks.START in one.config and not one.runs_an_osd]
    if _need_ceph(inventory, waiting):
        await movers.prove_mapping(host)
    await movers.start(waiting)


async def bring_back(node: Node, host: Host, cluster: Cluster) -> None:
    """Move evacuated instances back to the host. An instance that cannot return keeps running on its current host."""
    inventory, movers = await survey.current_inventory(host), Movers(cluster)
    if not any(one.origin == node.name != one.member for one in inventory.instances):
        return
    plan = list((await survey.planner(cluster, [node.name], inventory)).plan_return(node.name))
    moves = [one for one in plan if one.move.target]
    if _need_ceph(inventory, (one.instance for one in moves if one.instance.should_run)):
        await movers.prove_mapping(host)
    errors = await movers.carry_out(moves)
    failed = [one for one in (await read_inventory(host)).instances if one.id in errors] if errors else []
    arrived = {one.id for one in failed if one.member == node.name}
    for one in (one for one in plan if one.instance.id not in arrived):
        if why := errors.get(one.instance.id, one.move.reason if one.move.action is Action.STAY else ""):
            again = f"To try again, run `meshctl restore {cluster.topology.source} {node.name}`"
            cluster.note(f"{one.instance} stays on {one.move.host} instead of returning to {node.name}: {why}. {again}")
    await movers.start([one for one in failed if one.config.get(marks.START) == marks.PENDING])


def _need_ceph(inventory: Inventory, instances: Iterable[Instance]) -> bool:
    return any(inventory.on_ceph(one.root_pool) for one in instances)


MAINTENANCE = Maintenance(
    uses=frozenset({"incus_network", "ceph_vm"}),
    forecast=forecast,
    drain=drain,
    restore=restore,
    bring_back=bring_back,
    forecast_shutdown=shutdown.forecast,
    shut_down=shutdown.shut_down,
    wait_until_started=shutdown.wait_until_started,
)
