"""What an added disk moves is said in bytes and minutes before it happens."""

import pytest

from meshctl.roles.ceph_osd.rebalance import Place, Pool, incoming_bytes
from meshctl.topology import Disk
from tests.fakes.ceph import World
from tests.fakes.disk_host import DiskHost
from tests.roles.ceph_osd.osd_hosts import MESH, bootstrap, with_disks

GIB = 1 << 30
LARGER = with_disks("node2", Disk(path="/dev/sdb"), Disk(path="/dev/sdc"))


def hdds(*hosts, size=1.0):
    return [Place(host, "hdd", size) for host in hosts]


@pytest.mark.parametrize(
    ("new", "there", "pool", "gets"),
    [
        # Three copies on three hosts: half of what node1 has moves inside of it.
        (Place("node1", "hdd", 1), hdds("node1", "node2", "node3"), Pool(300, 3), 150),
        (Place("node1", "hdd", 3), hdds("node1", "node2", "node3"), Pool(300, 3), 225),
        # A fourth host gets its share of all copies.
        (Place("node4", "hdd", 1), hdds("node1", "node2", "node3"), Pool(300, 3), 225),
        # A single host with copies on different disks.
        (Place("node1", "hdd", 1), hdds("node1", "node1"), Pool(300, 2), 200),
        # Pools on other disks don't move.
        (Place("node1", "ssd", 1), hdds("node1", "node2", "node3"), Pool(300, 3, "hdd"), 0),
        (Place("node1", "ssd", 1), hdds("node1", "node2", "node3"), Pool(300, 3), 150),
        # An OSD without a weight gets nothing.
        (Place("node1", "ssd", 0), hdds("node1", "node2", "node3"), Pool(300, 3, "ssd"), 0),
    ],
)
def test_share(new, there, pool, gets):
    assert incoming_bytes(new, [*there, new], [pool]) == gets


@pytest.fixture
async def hosts():
    """Return three hosts with an OSD each."""
    world = World()
    made = [DiskHost(name=node.name, world=world) for node in MESH.nodes]
    for host in made:
        host.on("cat -- /sys/class/net/*/speed *", "10000\n10000\n")
    await bootstrap(made)
    for host in made:
        host.forget()
    return made


async def test_an_added_disk(hosts):
    hosts[0].world.pools["incus"] = {"size": 3, "min_size": 2, "application_metadata": {}}
    hosts[0].world.stored["incus"] = 600 * GIB
    await bootstrap(hosts, LARGER)
    (reason,) = [one for host in hosts for one in host.reasons if "/dev/sdc" in one]
    assert reason.endswith("has no OSD; then Ceph moves data to it: up to 300 GiB to copy, about 72 min")


async def test_without_data_there_is_nothing_to_say(hosts):
    await bootstrap(hosts, LARGER)
    (reason,) = [one for host in hosts for one in host.reasons if "/dev/sdc" in one]
    assert reason.endswith("has no OSD")


async def test_nothing_more_is_asked_where_no_disk_is_new(hosts):
    for host in hosts:
        host.queried.clear()
    await bootstrap(hosts)
    assert not [line for host in hosts for line in host.queried if '"df"' in line]
