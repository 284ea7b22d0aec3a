"""Stop and start the virtual machines that run OSDs when their host undergoes maintenance.

They stop after the host's other instances are evacuated, and start before those instances move back.
"""

from meshctl.contract.cluster import Cluster
from meshctl.contract.maintenance import Maintenance, any_other_host
from meshctl.host.base import Host
from meshctl.services.ceph import osd_outage
from meshctl.services.incus.osd_machines import machine_name
from meshctl.topology import Node

from . import machines


async def drain(node: Node, host: Host, cluster: Cluster) -> None:
    """Shut down the host's OSD virtual machines, and wait until all placement groups are active without them."""
    del host
    if not node.vm_disks:
        return
    other = any_other_host(node, cluster)
    instances = await machines.read_machines(other, node.vm_disks)
    running = [name for name in map(machine_name, node.vm_disks) if name in instances and instances[name].running]
    if running:
        await osd_outage.refuse_unless_spare(node, cluster)
    for name in running:
        await machines.stop(other, name)
    await osd_outage.wait_until_served(other, await osd_outage.osds_of(node, other, cluster))


async def restore(node: Node, host: Host, cluster: Cluster) -> None:
    """Start the host's OSD virtual machines, wait until their OSDs have recovered, and unset Ceph's flags."""
    if not node.vm_disks:
        return
    await osd_outage.admit(node, cluster)
    await machines.ensure_running(host, cluster, [(node, disk) for disk in node.vm_disks])
    osds = await osd_outage.osds_of(node, host, cluster)
    await osd_outage.finish(node, cluster, osds, machines.BUILD_TIMEOUT)


MAINTENANCE = Maintenance(drain=drain, restore=restore)
