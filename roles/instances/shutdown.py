"""Stop all instances for `meshctl shutdown` or a single host's reboot, and mark them to start at the next boot."""

import asyncio

from meshctl.agent import database, poweroff
from meshctl.agent.instances import conflicts, expected, moving, stop_order
from meshctl.agent.instances.inventory import Instance, Inventory
from meshctl.contract.cluster import Cluster
from meshctl.contract.maintenance import RESTORE_TIMEOUT, Action, Move
from meshctl.errors import HostError, RefusedError
from meshctl.host.base import Host
from meshctl.host.wait import listed
from meshctl.services.incus.database import execute, read_inventory
from meshctl.services.together import together

from . import dead_daemon, presence, survey
from .movers import Movers, wait_for_earlier_runs


async def forecast(cluster: Cluster, *, must_start: bool = False) -> list[Move]:
    """List the running instances in the order in which they stop.

    An instance that would not start again blocks the run only if `must_start` is set, because a shutdown may be urgent.
    """
    _, inventory = await _survey(cluster)
    blocked = conflicts.address_conflicts(inventory)

    def move(one: Instance) -> Move:
        if one.id not in blocked:
            return Move(one.member, str(one), Action.STOP, stop_order.afterwards(one))
        if must_start:
            return Move(one.member, str(one), Action.BLOCKED, str(blocked[one.id]))
        return Move(one.member, str(one), Action.STOP, f"it will not start again, because {blocked[one.id]}")

    return [move(one) for batch in stop_order.batches(_guests(cluster, inventory)) for one in batch]


async def shut_down(cluster: Cluster) -> None:
    """Stop the instances of all hosts in a single, cluster-wide order."""
    await wait_for_earlier_runs(cluster)
    host, inventory = await _survey(cluster)
    await Movers(cluster).shut_down(_guests(cluster, inventory))
    statements = [statement for name in cluster.hosts for statement in database.hand_over(name)]
    # Each host then keeps Ceph running until the slowest one has flushed its CephFS.
    serving = (name for name, member in inventory.members.items() if name in cluster.hosts and member.online)
    statements += [database.set_member_key(name, poweroff.KEY, poweroff.STOPPING, dated=True) for name in serving]
    await execute(host, *statements, reason="mark the stopped instances to start when their hosts boot")


async def wait_until_started(cluster: Cluster) -> None:
    """Wait until Incus has tried to start each instance of the only host. Each failure becomes a note."""
    host = cluster.leader
    inventory = await read_inventory(host)

    async def stopped() -> tuple[list[Instance], dict[int, presence.Failure]]:
        running, failed = await asyncio.gather(presence.running_on(host), presence.boot_failures(host))
        return expected.missing(inventory, [host.name], running, failed), failed

    async def starting() -> str:
        missing, failed = await stopped()
        return listed(f"{one} has not started yet" for one in missing if one.id not in failed)

    delays = sum(one.number("boot.autostart.delay") for one in inventory.instances)
    await host.until("the instances to start", starting, timeout=RESTORE_TIMEOUT + delays, every=1)
    missing, failed = await stopped()
    for one in (one for one in missing if one.id in failed):
        remedy = f"Fix the cause, then run `{one.command('start')}`"
        cluster.note(f"{one} does not start on {host.name}: {moving.brief(failed[one.id].message)}. {remedy}")


def _guests(cluster: Cluster, inventory: Inventory) -> list[Instance]:
    """Return the running instances, except virtual machines that run OSDs. Those VMs stop later, with their hosts."""
    running = [one for one in inventory.instances if one.running]
    for one in running:
        if one.member not in cluster.hosts:
            raise RefusedError(
                one.member,
                f"the host is unreachable over SSH but still runs {one}, which would lose access to its disks",
                advice="Press the host's power button or run `systemctl poweroff` on it, then try again.",
            )
    return [one for one in running if not one.runs_an_osd]


async def _survey(cluster: Cluster) -> tuple[Host, Inventory]:
    """Return a host whose Incus answers, and the inventory. On an offline member, only instances with processes run."""
    try:
        host, inventory = await survey.inventory_from_any_host([*cluster.hosts.values()])
    except HostError as error:
        raise RefusedError(
            error.host,
            f"Incus cannot list the running instances: {error.message}",
            advice="Run `systemctl poweroff` on all hosts within a minute; each host then stops its own instances.",
        ) from error
    await together(*(dead_daemon.refuse_shutdown(one, inventory) for one in cluster.hosts.values()))
    for name in (name for name, member in inventory.members.items() if not member.online):
        running = await presence.running_on(cluster.hosts[name]) if name in cluster.hosts else frozenset()
        for one in inventory.on(name):
            one.running = one.directory in running
    return host, inventory
