"""Run OSDs in virtual machines. This role runs after Incus is up and before Ceph's health is checked."""

import asyncio
from collections.abc import Iterator
from typing import ClassVar

from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem, Role, Scope
from meshctl.errors import RefusedError
from meshctl.host.base import Host
from meshctl.services.ceph import OSD_DUMP, survey
from meshctl.services.ceph.osdmap import Osd, addresses, osds_by_uuid
from meshctl.services.disks import Verdict, read_disks
from meshctl.services.disks.overwriting import ceph_purposes, overwritten_disks
from meshctl.services.incus.osd_machines import machine_name
from meshctl.topology import Disk, Node

from . import machines


class CephVmRole(Role):
    """The role that manages the virtual machines of OSDs. It does nothing unless a disk has the `vm` key."""

    name: ClassVar[str] = "ceph_vm"
    summary: ClassVar[str] = "OSDs in virtual machines"
    needs: ClassVar[frozenset[str]] = frozenset({"ceph_mon", "incus_network", "wipe"})
    scope: ClassVar[Scope] = Scope.CLUSTER
    poll: ClassVar[float] = 5.0

    @property
    def _all(self) -> list[tuple[Node, Disk]]:
        return [(node, disk) for node in self.topology.nodes for disk in node.vm_disks]

    async def list_creations(self, cluster: Cluster) -> list[str]:
        """Name the empty disks that become OSDs in virtual machines."""
        return await overwritten_disks(cluster.hosts, ceph_purposes(self.topology, lambda node: node.vm_disks))

    def is_in_topology(self) -> bool:
        """Return whether an OSD runs in a virtual machine."""
        return bool(self._all)

    async def prepare(self, cluster: Cluster) -> None:
        """Raise RefusedError if a disk has an OSD that was removed, which its machine would try to start forever."""
        if not self._all:
            return
        reading = cluster.each(lambda node, host: read_disks(host, [disk.path for disk in node.vm_disks]))
        found, (dump,) = await asyncio.gather(reading, survey(cluster.leader, OSD_DUMP))
        for node, disk in self._all:
            facts = found[node.name][disk.path]
            removed = any(one.finished and one.uuid not in dump.read(osds_by_uuid) for one in facts.osds)
            if removed and disk.path not in cluster.wiped(node):
                advice = f"Install an empty disk, or erase this one by adding --wipe {node.name}:{disk.path}."
                raise RefusedError(node.name, f"{facts.title} {Verdict.PURGED.value}", advice=advice)

    async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
        """Create the missing virtual machines, and start any that are stopped.

        Existing virtual machines are not reconfigured. Raises RefusedError if the name of a virtual machine is taken by
        an instance that meshctl did not create.
        """
        del node
        if self._all:
            await machines.ensure_running(host, cluster, self._all)

    async def verify(self, cluster: Cluster) -> list[Problem]:
        """Check that each virtual machine's OSD is `up` and `in`, and that every host can ping the machine."""
        if not self._all:
            return []
        (dump,) = await survey(cluster.leader, OSD_DUMP)
        osds, where = {one.id: one for one in dump.read(osds_by_uuid).values()}, dump.read(addresses)
        by_address = {where.get(one.id): one for one in sorted(osds.values(), key=lambda one: one.up)}
        if down := [one for node, disk in self._all for one in _osd_problems(node, disk, by_address.get(str(disk.vm)))]:
            return down
        pings = (_ping_problems(host, disk) for host in cluster.hosts.values() for _, disk in self._all)
        return [problem for found in await asyncio.gather(*pings) for problem in found]

    def gate_timeout(self) -> float:
        """Return the timeout for this role's health check.

        The timeout is longer if there are virtual machines, because they install packages before their OSDs start.
        """
        return machines.BUILD_TIMEOUT if self._all else super().gate_timeout()


async def _ping_problems(host: Host, disk: Disk) -> list[Problem]:
    """Return a problem if the host cannot ping the virtual machine.

    Ceph's status does not reveal this fault: an OSD is listed as up even if the clients on one host cannot reach it.
    """
    argv = ["ping", "-c1", "-w3", str(disk.vm)]
    if (await host.query(argv, ok=None)).ok:
        return []
    what = f"the virtual machine {machine_name(disk)} does not answer this host"
    advice = f"Check the route with `ip route get {disk.vm}`, and the machine with `incus info {machine_name(disk)}`."
    return [Problem(host.name, what, "an answer", "none", " ".join(argv), advice)]


def _osd_problems(node: Node, disk: Disk, osd: Osd | None) -> Iterator[Problem]:
    name = machine_name(disk)
    if osd and osd.up and osd.in_:
        return
    state = f"osd.{osd.id} is {'up' if osd.up else 'down'} and {'in' if osd.in_ else 'out'}" if osd else "none"
    what, command = f"{disk.path} has no working OSD", f"incus info {name}"
    advice = f"Check the virtual machine's console for progress and errors: incus console {name} --show-log"
    advice += f". If the disk has failed: meshctl disk replace {node.name}:{disk.path}" if osd else ""
    yield Problem(node.name, what, f"an OSD at {disk.vm}, up and in", state, command, advice)
