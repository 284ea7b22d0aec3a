"""Stop a host's OSDs for maintenance while they can still notify the monitors, and start them afterwards."""

from meshctl.contract.cluster import Cluster
from meshctl.contract.maintenance import STOP_TIMEOUT, Maintenance, any_other_host, observer
from meshctl.host.base import Host
from meshctl.services.ceph import osd_outage
from meshctl.services.ceph.osd_outage import blockers, set_maintenance
from meshctl.services.systemd.units import units
from meshctl.topology import Node

from .starting import resume


async def drain(node: Node, host: Host, cluster: Cluster) -> None:
    """Stop the host's OSDs, and wait until all placement groups are active without them.

    The OSDs must stop before the host's monitor does. If both stop together, Ceph lists the OSDs as up for another 24
    s, and writes to them block during that time.
    """
    other = any_other_host(node, cluster)
    osds = await osd_outage.osds_of(node, other, cluster)
    running = [unit.name for unit in (await units(host, *map(_service, osds))).values() if unit.runs] if osds else []
    if not running:
        return
    await osd_outage.refuse_unless_spare(node, cluster)
    await host.run(
        ["systemctl", "stop", *running],
        reason="the OSDs must stop while they can still notify the monitors",
        timeout=STOP_TIMEOUT,
    )
    await osd_outage.wait_until_served(other, osds)


async def restore(node: Node, host: Host, cluster: Cluster) -> None:
    """Start the OSDs, wait until they have recovered, and unset `noout`.

    OSDs in virtual machines need Incus, which is not running yet. The `ceph_vm` role starts those OSDs later.
    """
    await osd_outage.admit(node, cluster)
    if node.vm_disks:
        return
    osds = await osd_outage.osds_of(node, observer(node, cluster), cluster)
    await resume(host, osds)
    await osd_outage.finish(node, cluster, osds)


def _service(osd: int) -> str:
    return f"ceph-osd@{osd}.service"


MAINTENANCE = Maintenance(
    uses=frozenset({"ceph_mgr"}),  # the manager reports the placement groups
    blockers=blockers,
    set_maintenance=set_maintenance,
    drain=drain,
    restore=restore,
)
