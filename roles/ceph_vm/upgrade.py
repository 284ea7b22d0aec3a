"""Upgrade an OSD in a virtual machine by rebuilding the machine, which then installs the current packages."""

from meshctl.contract.cluster import Cluster
from meshctl.contract.upgrade import Daemons, Upgrade
from meshctl.errors import HostError
from meshctl.host.base import Host
from meshctl.services.ceph import osd_outage
from meshctl.services.incus.osd_machines import machine_name
from meshctl.topology import Node

from . import machines
from .maintenance import drain, restore

PACKAGES = ("ceph-osd",)


async def rebuild(node: Node, host: Host, cluster: Cluster) -> None:
    """Rebuild each virtual machine whose host has changed its Ceph version since the machine was built.

    If a rebuild fails, for example because the image cannot be downloaded, the old machines are started again.
    """
    instances, version = await machines.read_machines(host, node.vm_disks), await machines.ceph_version(host)
    built_for = {name: machine.version for name, machine in instances.items() if machine.managed}
    outdated = [disk for disk in node.vm_disks if built_for.get(machine_name(disk), version) != version]
    if not outdated:
        return
    await osd_outage.set_maintenance(node, host, cluster)
    await drain(node, host, cluster)
    try:
        for disk in outdated:
            await machines.rebuild(host, cluster, node, disk)
    except HostError:
        await restore(node, host, cluster)
        raise
    await restore(node, host, cluster)


UPGRADE = Upgrade(
    uses=frozenset({"ceph_osd"}),
    packages=PACKAGES,
    daemons=(
        Daemons(
            "OSDs in virtual machines",
            (),
            PACKAGES,
            "each machine is rebuilt from its image and installs Ceph; the OSD keeps its data",
            rebuild,
            there=lambda topology: bool(topology.vm_disks),
            guests_of=lambda node: bool(node.vm_disks),
        ),
    ),
)
