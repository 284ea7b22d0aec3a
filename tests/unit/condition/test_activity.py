"""What layers show beside their condition: read from hosts of which some, or all, don't answer."""

import json

from meshctl.condition.gather import examine
from meshctl.condition.hosts import AbsentHost
from meshctl.contract.activity import Instance, Traffic
from meshctl.errors import ConnectError
from meshctl.host.fake import FakeHost
from meshctl.roles.incus import activity as incus
from meshctl.roles.links import activity as links
from tests.clusters import cluster_of
from tests.roles import golden

TRIANGLE = golden.topology("triangle")
AWAY = {node.name: ConnectError(node.name, "port 22 does not answer") for node in TRIANGLE.nodes}


def saying(**outputs):
    """These hosts answer everything so, the others are off."""
    hosts = {name: AbsentHost(name, error) for name, error in AWAY.items()}
    return cluster_of(TRIANGLE, hosts | {name: FakeHost(name).on("*", said) for name, said in outputs.items()})


async def test_traffic_is_what_was_sent_between_two_counts():
    """eth2 was made anew meanwhile, and eth3 went with its peer, as Thunderbolt's do."""
    said = "eth1 10.0 1000 10000\neth2 10.0 900 -1\neth3 10.0 5 0\neth1 12.0 3000 10000\neth2 12.0 20 -1\n"
    assert await links.measure_traffic(saying(node2=said)) == [
        Traffic("node2", "eth1", 3000, 8000, 10**10),
        Traffic("node2", "eth2", 20, 0, None),
    ]


async def test_an_instance_on_a_host_that_is_offline_may_still_run():
    listed = [
        {"name": "web", "project": "shop", "location": "node2", "status": "Running", "config": {"volatile.uuid": "1"}},
        {"name": "db", "project": "shop", "location": "node3", "status": "Error", "config": None},
    ]
    assert await incus.list_instances(saying(node1="", node2=json.dumps(listed))) == (
        Instance("node2", "shop", "web", "running"),
        Instance("node3", "shop", "db", "unknown"),
    )


async def test_what_nobody_tells_is_unknown_and_not_empty():
    assert (await examine(saying(), AWAY, patience=60, activity=True)).unread["instances"] == "host unreachable"
    assert (await examine(saying(), AWAY, patience=60)).unread == {}
