"""Stop all instances for `meshctl shutdown`, and mark them so that Incus starts them at the next boot."""

from meshctl.contract.cluster import Cluster
from meshctl.contract.maintenance import Action, Move
from meshctl.errors import HostError, RefusedError
from meshctl.host.base import Host
from meshctl.services.incus.database import execute
from meshctl.services.instances import conflicts, marks, stop_order
from meshctl.services.instances.inventory import Instance, Inventory

from . import survey
from .movers import Movers, wait_for_earlier_runs


async def forecast(cluster: Cluster) -> list[Move]:
    """List the running instances in the order in which they stop."""
    _, inventory = await _survey(cluster)
    ordered = (one for batch in stop_order.batches(_guests(cluster, inventory)) for one in batch)
    blocked = {one.id: f"it will not start again, because {why}" for one, why in conflicts.of_running(inventory)}
    return [
        Move(one.member, str(one), Action.STOP, blocked.get(one.id) or stop_order.afterwards(one)) for one in ordered
    ]


async def shut_down(cluster: Cluster) -> None:
    """Stop the instances of all hosts in a single, cluster-wide order."""
    await wait_for_earlier_runs(cluster)
    host, inventory = await _survey(cluster)
    await Movers(cluster).shut_down(_guests(cluster, inventory))
    statements = (statement for name in cluster.hosts for statement in marks.hand_over(name))
    await execute(host, *statements, reason="mark the stopped instances to start when their hosts boot")


def _guests(cluster: Cluster, inventory: Inventory) -> list[Instance]:
    """Return the running instances, except virtual machines that run OSDs. Those VMs stop later, with their hosts."""
    running = [one for one in inventory.instances if one.running and inventory.members[one.member].online]
    for one in running:
        if one.member not in cluster.hosts:
            raise RefusedError(
                one.member,
                f"the host is unreachable over SSH but still runs {one}, which would lose access to its disks",
                advice="Press the host's power button or run `systemctl poweroff` on it, then try again.",
            )
    return [one for one in running if not one.runs_an_osd]


async def _survey(cluster: Cluster) -> tuple[Host, Inventory]:
    try:
        return await survey.inventory_from_any_host([*cluster.hosts.values()])
    except HostError as error:
        raise RefusedError(
            error.host,
            f"Incus cannot list the running instances: {error.message}",
            advice="Run `systemctl poweroff` on all hosts within a minute; each host then stops its own instances.",
        ) from error
