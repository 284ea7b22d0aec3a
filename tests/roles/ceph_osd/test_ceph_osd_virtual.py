"""Replacing a disk or a host whose OSD runs in a virtual machine."""

from dataclasses import replace
from ipaddress import IPv4Address

import pytest

from meshctl.errors import RefusedError
from meshctl.roles.ceph_osd.membership import stale_members
from meshctl.roles.ceph_osd.replacement import place, retire
from meshctl.roles.ceph_vm.role import CephVmRole
from meshctl.topology import Disk
from tests.clusters import cluster_of
from tests.fakes.ceph import World
from tests.fakes.disk_host import DiskHost
from tests.roles.ceph_osd.osd_hosts import MESH, bootstrap

ADDRESS, NVME = "10.50.1.12", "/dev/disk/by-path/pci-0000:03:00.0-nvme-1"
DRIVER, MACHINE = "/sys/bus/pci/drivers/vfio-pci/0000:03:00.0", "/var/lib/incus/virtual-machines/osd-10-50-1-12"


class Hypervisor(DiskHost):
    paths = (DRIVER,)

    def _lookup(self, argv):
        if argv[-1] in {DRIVER, MACHINE}:
            return self.on("path", argv[-1] if argv[-1] in self.paths else "").answers["path"]
        return super()._lookup(argv)


async def virtual(path="/dev/sdb"):
    """Return the arguments of `place` for node2, whose osd.1 runs at the machine's address."""
    world = World()
    hosts = [Hypervisor(name=node.name, world=world) for node in MESH.nodes]
    await bootstrap(hosts)
    world._address = lambda osd: {"addrvec": [{"addr": f"{ADDRESS if osd % 2 else '10.50.1.1'}:6800"}]}
    for osd in world.osds.values():
        osd["up_from"] = 5
    disk = Disk(path=path, vm=IPv4Address(ADDRESS))
    node = replace(MESH.nodes[1], disks=(), vm_disks=(disk,))
    hosts[1].gone.add(NVME)
    return node, disk, hosts[1], cluster_of(replace(MESH, nodes=(MESH.nodes[0], node, MESH.nodes[2])), hosts)


@pytest.mark.parametrize("path", ["/dev/sdb", NVME])
async def test_a_working_disk_stays(path):
    found = await place(*await virtual(path))
    assert (found.daemons, found.works) == (("osd.1",), True)


@pytest.mark.parametrize(("path", "ready"), [("/dev/sdb", True), (NVME, False)])
async def test_only_a_disk_that_the_host_sees_counts_as_new(path, ready):
    *_, host, _ = arguments = await virtual(path)
    host.die(1)
    found = await place(*arguments)
    assert (found.daemons, found.works, found.ready) == (("osd.1",), False, ready)


async def test_a_machine_that_has_booted_with_the_new_disk_keeps_its_new_osd():
    *_, host, _ = arguments = await virtual(NVME)
    host.die(1)
    host.world.osds["new"] = {"osd": 3, "up": 1, "in": 1, "state": ["exists", "up"], "up_from": 9}
    assert (await place(*arguments)).ready
    await retire(*arguments)
    assert [one["osd"] for one in host.world.osds.values()] == [0, 2, 3]
    assert not [line for line in host.ran if "incus" in line]


async def test_only_a_host_without_the_disk_and_the_machine_has_a_stale_osd():
    node, _, host, cluster = await virtual()
    assert await stale_members(node, host, cluster) == []
    host.die(1)
    assert len(await stale_members(node, host, cluster)) == 1
    host.paths = (MACHINE,)
    assert await stale_members(node, host, cluster) == []


async def test_no_machine_is_created_for_an_osd_that_was_removed():
    *_, host, cluster = await virtual()
    await CephVmRole(cluster.topology).prepare(cluster)
    host.world.osds.clear()
    with pytest.raises(RefusedError, match="was removed from this cluster"):
        await CephVmRole(cluster.topology).prepare(cluster)
