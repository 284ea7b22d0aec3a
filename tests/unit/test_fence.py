"""Ceph's blocklist is changed while monitors come and go."""

import errno
import json

import pytest

from meshctl.agent.fencing import fence_for_good
from meshctl.errors import CommandError, HostError
from meshctl.host.fake import FakeHost
from meshctl.services.ceph import fencing
from tests.fakes.healing_world import World
from tests.fakes.maintenance_host import MaintenanceHost
from tests.roles import golden

TRIANGLE = golden.topology("triangle")
NODE = TRIANGLE.nodes[2]


def new_machine():
    """Return a host that has no open disks and no Ceph daemons."""
    return FakeHost("node3").on("* open-disks *").on("systemctl show *")


def failing_once(number):
    first, later = (
        json.dumps([{"status": -status, "output": '{"filesystems": []}', "error": ""}]) for status in (number, 0)
    )
    host = FakeHost("node1")
    return host.on("*", first, then=lambda: host.on("*", later))


async def test_a_change_that_an_election_drops_is_made_again():
    other = failing_once(errno.ETIMEDOUT)
    await fencing.unfence(TRIANGLE, NODE, new_machine(), other)
    assert len(other.ran) == 2


async def test_one_that_is_refused_is_not():
    with pytest.raises(CommandError):
        await fencing.unfence(TRIANGLE, NODE, new_machine(), failing_once(errno.EACCES))


def test_a_host_that_is_removed_loses_its_record_before_it_is_fenced_despite_an_election():
    world, seen = World(), []
    world.servers = {"gid_1": {"name": "node1", "addr": "10.50.1.1:6801/5"}}
    answer = world.ceph

    def ceph(command):
        seen.append(command.get("addr", command["prefix"]))
        if len(seen) == 1:
            raise OSError("timed out")
        return answer(command)

    world.ceph = ceph
    fence_for_good(world, "node3", "10.50.1.3")
    assert seen == ["config-key rm", "config-key rm", "fs dump", "10.50.1.3:0/77", "10.50.1.3:0/0"]


async def test_a_host_that_was_taken_over_is_the_operators_only_when_it_has_left_its_fence():
    osds = {"blocklist": {"10.50.1.3:0/0": ""}}
    other = MaintenanceHost("node1", ceph={"config-key get": {}, "config-key rm": None, "osd dump": osds})
    other.slow = 0.001
    with pytest.raises(HostError, match="blocklist"):
        await fencing.end_healing(NODE, other)
    osds["blocklist"].clear()
    await fencing.end_healing(NODE, other)
    assert ["config-key rm" in line for line in other.ran] == [True]
