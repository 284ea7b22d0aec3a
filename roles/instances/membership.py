"""When a host leaves the cluster, its instances move permanently to the other hosts."""

from meshctl.agent import database
from meshctl.contract.cluster import Cluster
from meshctl.contract.maintenance import any_other_host
from meshctl.contract.membership import Membership
from meshctl.host.base import Host
from meshctl.services.incus.database import execute, read_inventory
from meshctl.topology import Node

from .evacuation import Evacuation
from .maintenance import wait_for_database


async def leave(node: Node, host: Host, cluster: Cluster) -> None:
    """Migrate all instances that can be migrated to other hosts.

    Instances that cannot be migrated keep running, and the `incus` role then refuses to remove the host.
    """
    del host
    await wait_for_database(any_other_host(node, cluster))
    await Evacuation(node, cluster, permanent=True).run()


async def purge_name(node: Node, cluster: Cluster) -> None:
    """Delete the records that move evacuated instances back to this host, because a new host may reuse its name."""
    other = any_other_host(node, cluster)
    if any(one.origin == node.name for one in (await read_inventory(other)).instances):
        await execute(
            other, database.forget_origin(node.name), reason=f"instances must no longer return to {node.name}"
        )


MEMBERSHIP = Membership(leave=leave, purge_name=purge_name)
