"""Replacing a disk: whose it is, what Ceph has to agree to, and that its successor gets number, weight and class."""

import json
from dataclasses import replace
from typing import Any

import pytest

from meshctl.contract.cluster import Cluster
from meshctl.contract.replacement import Place
from meshctl.errors import RefusedError
from meshctl.roles.ceph_osd.parse import FormerDisk, former_disks
from meshctl.roles.ceph_osd.purge import ENV_DIRECTORY
from meshctl.roles.ceph_osd.replacement import place, retire
from meshctl.topology import Disk, Topology
from tests.clusters import cluster_of
from tests.fakes.ceph import FSID, UUID, World
from tests.fakes.disk_host import DiskHost
from tests.roles.ceph_osd.osd_hosts import MESH, bootstrap, with_disks

NODE = MESH.nodes[1]
DISK = NODE.disks[0]
FORMER = {
    "devices": "sdb",
    "device_ids": "sdb=ATA_ST8000NM0055_ZA1",
    "device_paths": "sdb=/dev/disk/by-path/pci-0000:00:17.0-ata-3",
    "bluestore_bdev_size": "8589934592",
}
FAILS = json.dumps({"smart_status": {"passed": False}})
WIPED = frozenset({("node2", "/dev/sdb")})


@pytest.fixture
async def hosts() -> list[DiskHost]:
    """Three hosts with an OSD each."""
    world = World(devices={1: FORMER})
    found = [DiskHost(name=node.name, world=world) for node in MESH.nodes]
    await bootstrap(found)
    for host in found:
        host.forget()
    return found


async def seen(hosts: list[DiskHost], **more: Any) -> Place:
    return await place(NODE, DISK, hosts[1], cluster_of(MESH, hosts, **more))


async def retired(hosts: list[DiskHost]) -> list[str]:
    """What the monitors were told."""
    await retire(NODE, DISK, hosts[1], cluster_of(MESH, hosts))
    return [command["prefix"] for command in hosts[1].world.told]


async def test_an_empty_disk_in_the_place_of_a_dead_one(hosts: list[DiskHost]) -> None:
    hosts[1].die(1)
    found = await seen(hosts)
    assert (found.daemons, found.ready, found.works) == (("osd.1",), True, False)
    assert found.old == "ATA_ST8000NM0055_ZA1 (8.6 GB) in slot pci-0000:00:17.0-ata-3"
    assert found.state[0] == "osd.1 is down"
    assert await retired(hosts) == [], "nothing is left to take out of service"
    role = await bootstrap(hosts)
    assert hosts[1].labels["/dev/sdb"]["whoami"] == "1"
    assert await role.verify(cluster_of(MESH, hosts)) == []


async def test_a_missing_disk_is_named_with_what_to_do(hosts: list[DiskHost]) -> None:
    hosts[1].die(1)
    hosts[1].gone.add("/dev/sdb")
    with pytest.raises(
        RefusedError, match=r"osd\.1 has lost its disk, ATA_ST8000NM0055_ZA1 .* does not exist"
    ) as caught:
        await seen(hosts)
    assert f"put that path in {MESH.source} instead of /dev/sdb" in caught.value.advice


async def test_a_healthy_disk_may_be_the_new_one(hosts: list[DiskHost]) -> None:
    found = await seen(hosts)
    assert (found.works, found.state) == (True, ("the disk shows no sign of failure",))


async def test_a_failing_disk_leaves_service_and_its_successor_gets_the_number(hosts: list[DiskHost]) -> None:
    hosts[1].smart = FAILS
    found = await seen(hosts)
    assert (found.works, found.ready) == (False, False)
    assert found.state == ("SMART: the disk fails its SMART health check",)
    assert await retired(hosts) == ["osd out", "osd destroy-actual"]
    assert f"{ENV_DIRECTORY}/1.env" not in hosts[1].files
    with pytest.raises(RefusedError, match="no replacement: /dev/sdb has an OSD that was removed from this cluster"):
        await seen(hosts)
    hosts[1].labels.clear()
    hosts[1].signatures.clear()
    assert (await seen(hosts)).ready
    await bootstrap(hosts)
    assert hosts[1].labels["/dev/sdb"]["whoami"] == "1"


@pytest.fixture
def with_db(hosts: list[DiskHost]) -> Topology:
    """Two devices for databases: of osd.1, and of an OSD that nobody replaces."""
    hosts[1].on("grep -E *", f"fsid = {FSID}\n")
    for path, osd in (("/dev/sdc", 1), ("/dev/sdd", 7)):
        hosts[1].labels[path] = {"osd_uuid": UUID.format(osd), "kind": "bluefs db"}
    disks = (DISK.model_copy(update={"db": "/dev/sdc"}), Disk(path="/dev/sde", db="/dev/sdd"))
    return with_disks("node2", *disks)


def emptied(host: DiskHost) -> int:
    """When osd.1's database was emptied; the host must not have forgotten the OSD before."""
    (at,) = [i for i, line in enumerate(host.ran) if " wipe /dev/" in line]
    (forgotten,) = [i for i, line in enumerate(host.ran) if line.endswith(f"{ENV_DIRECTORY}/1.env")]
    assert " wipe /dev/sdc " in host.ran[at]
    return forgotten - at


async def test_the_database_of_a_disk_that_leaves_service_is_emptied(hosts: list[DiskHost], with_db: Topology) -> None:
    node = with_db.nodes[1]
    await retire(node, node.disks[0], hosts[1], cluster_of(with_db, hosts))
    assert emptied(hosts[1]) > 0


async def test_the_database_of_a_lost_disk_is_emptied(hosts: list[DiskHost], with_db: Topology) -> None:
    databases = {path: one for path, one in hosts[1].labels.items() if path != "/dev/sdb"}
    hosts[1].die(1)
    hosts[1].labels |= databases
    with pytest.raises(RefusedError, match="/dev/sdd, the database device of /dev/sde, is not empty"):
        await bootstrap(hosts, with_db)
    assert emptied(hosts[1]) > 0


async def test_killed_after_it_was_taken_out(hosts: list[DiskHost]) -> None:
    hosts[1].world.osds[UUID.format(1)]["in"] = 0
    assert (await seen(hosts)).state == ("osd.1 was marked out",)


async def test_refused_while_data_would_not_be_served(hosts: list[DiskHost]) -> None:
    hosts[1].world.may_stop = False
    with pytest.raises(RefusedError, match="some data would be unavailable without this disk"):
        await retired(hosts)
    assert hosts[1].world.told == []


@pytest.mark.parametrize("state", ["down", "active+recovery_unfound+degraded"])
async def test_refused_while_the_last_copy_may_be_on_it(hosts: list[DiskHost], state: str) -> None:
    hosts[1].world.osds[UUID.format(1)]["up"] = 0
    hosts[1].world.serving = state
    with pytest.raises(RefusedError, match="some data is unavailable without this disk"):
        await retired(hosts)


async def test_no_osd_misses_its_disk(hosts: list[DiskHost]) -> None:
    hosts[1].gone.add("/dev/sdb")
    hosts[1].world.osds.clear()
    with pytest.raises(RefusedError, match="no OSD of node2 has lost its disk"):
        await seen(hosts)


async def test_the_same_disk_again(hosts: list[DiskHost]) -> None:
    hosts[1].smart = FAILS
    assert (await seen(hosts, wipe=WIPED)).ready


async def test_a_larger_disk_of_another_kind(hosts: list[DiskHost]) -> None:
    """CRUSH has the size and class of the old one, which an OSD that starts would keep."""
    hosts[1].world.classes[1], hosts[1].world.weights[1] = "ssd", 0.0039
    hosts[1].world.devices[1] = {**FORMER, "bluestore_bdev_size": str(4 << 30)}
    hosts[1].die(1)
    await bootstrap(hosts)
    assert (hosts[1].world.classes[1], hosts[1].world.weights[1]) == ("", 0.00781)


async def test_a_weight_that_its_owner_chose_stays(hosts: list[DiskHost]) -> None:
    hosts[1].world.weights[1] = 0.5
    hosts[1].die(1)
    await bootstrap(hosts)
    assert hosts[1].world.weights[1] == 0.5


async def test_killed_between_number_and_disk(hosts: list[DiskHost]) -> None:
    """`ceph osd new` was done, and nothing is on the disk: the number is used again, not one more."""
    hosts[1].die(1)
    hosts[1].world.osds[UUID.format(1)]["state"] = ["exists", "new"]
    await bootstrap(hosts)
    assert sorted(osd["osd"] for osd in hosts[1].world.osds.values()) == [0, 1, 2]


def test_former_disks_are_recognized_by_their_names() -> None:
    (former,) = former_disks(json.dumps([{"id": 1, **FORMER}, {"id": 2}])).values()
    names = ("/dev/sdb", "/dev/disk/by-id/ata-ST8000NM0055_ZA1", "/dev/disk/by-path/pci-0000:00:17.0-ata-3", "/dev/sdc")
    assert [former.was_at(name) for name in names] == [True, True, True, False]
    assert not FormerDisk().was_at("/dev/sdb")


async def test_of_two_dead_disks_the_named_one(hosts: list[DiskHost]) -> None:
    two = replace(NODE, disks=(DISK, DISK.model_copy(update={"path": "/dev/sdc"})))
    world = hosts[1].world
    world.hosts[7] = "node2"
    world.add_osd(7, up=False)
    world.devices[7] = {**FORMER, "devices": "sdc", "device_ids": "sdc=ATA_X_9"}
    hosts[1].die(1)
    cluster: Cluster = cluster_of(replace(MESH, nodes=(MESH.nodes[0], two, MESH.nodes[2])), hosts)
    assert [(await place(two, disk, hosts[1], cluster)).daemons for disk in two.disks] == [("osd.1",), ("osd.7",)]
