"""The creation of devices, pools, networks and the smoke test's pings is repeated a limited number of times."""

import json

import pytest

from meshctl.errors import CommandError, HostError, ParseError
from meshctl.host.fake import FakeHost
from meshctl.roles.incus_network.creation import ensure_network
from meshctl.roles.smoke.instances import Instances
from meshctl.services.incus.creation import Wanted, ensure_device
from meshctl.services.incus.storagepools.making import converge
from tests.clusters import cluster_of
from tests.roles import golden

TRIANGLE = golden.topology("triangle")
ROOT_DISK = {"type": "disk", "path": "/"}
BRIDGE = Wanted("networks", "lab", "physical", {}, {"node1": {}})
POOL = Wanted("storage-pools", "fast", "lvm", {}, {"node1": {}})


def methods(host):
    return [command.split()[4] for command in host.ran if command.startswith("incus query --wait")]


def resource(**fields):
    return {"status": "Errored", "locations": [], "config": {}, "used_by": [], **fields}


async def test_a_device_is_added_four_times_at_most():
    host = FakeHost("node1").on("incus query *", '{"devices": {}}').on("incus profile device add *", status=1)
    with pytest.raises(HostError, match="no device root after four attempts"):
        await ensure_device(host, "root", ROOT_DISK)
    assert host.ran == ["incus profile device add default root disk path=/"] * 4


@pytest.mark.parametrize(("path", "differences"), [("/", ""), ("/srv", "path=/srv")])
async def test_a_device_that_appears_is_compared(path, differences):
    host = FakeHost("node1").on("incus query *", '{"devices": {}}')
    profile = json.dumps({"devices": {"root": {"type": "disk", "path": path}}})
    host.on("incus profile device add *", then=lambda: host.on("incus query *", profile))
    assert await ensure_device(host, "root", ROOT_DISK) == differences
    assert len(host.ran) == 1


@pytest.mark.parametrize(
    ("status", "requests"), [("Errored", ["POST", *["DELETE", "POST"] * 4]), ("Pending", ["POST"])]
)
async def test_only_an_errored_network_is_created_again(status, requests):
    network = resource(name="lab", type="physical", managed=True, status=status)
    host = FakeHost("node1").on("incus query *", json.dumps(network))
    host.on("incus query --wait -X POST *", status=1, stderr="object already exists")
    with pytest.raises(CommandError, match="object already exists"):
        await ensure_network(host, TRIANGLE, BRIDGE, None)
    assert methods(host) == requests


@pytest.mark.parametrize(("error", "attempts"), [("signal: killed", 4), ("no space left", 1)])
async def test_only_a_pool_that_timed_out_is_created_again(error, attempts):
    cluster = cluster_of(TRIANGLE)
    for host in cluster.hosts.values():
        host.on("*").on("incus query *", json.dumps([resource(name="fast", driver="lvm")]))
    cluster.leader.on("incus query --wait -X POST *", status=1, stderr=error)
    with pytest.raises(CommandError, match=error):
        await converge(cluster.leader, cluster, POOL, None)
    assert methods(cluster.leader) == ["POST"] * attempts


async def test_pings_whose_output_is_cut_short_are_repeated_until_the_fifth_attempt():
    cluster, calls = cluster_of(TRIANGLE), []
    cluster.leader.on("incus exec *", "mtu 1442\n", then=lambda: calls.append("exec"))
    with pytest.raises(ParseError, match="mtu 1442"):
        await Instances(TRIANGLE, cluster)._ping(TRIANGLE.nodes[0], cluster.leader, [])
    assert len(calls) == 5


async def test_pings_whose_output_is_complete_are_not_repeated():
    cluster, calls = cluster_of(TRIANGLE), []
    cluster.leader.on("incus exec *", "mtu 1442\nend\n", then=lambda: calls.append("exec"))
    pings = await Instances(TRIANGLE, cluster)._ping(TRIANGLE.nodes[0], cluster.leader, [])
    assert (pings.silent, len(calls)) == ((), 1)
