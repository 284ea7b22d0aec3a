"""The steps that run beside incus_network send Incus no request while that role restarts it."""

import asyncio

import pytest

from meshctl.roles.incus_network.role import IncusNetworkRole
from meshctl.roles.incus_pools.role import IncusPoolsRole
from meshctl.roles.incus_storage.role import IncusStorageRole
from tests.fakes import incus
from tests.roles import golden

TRIANGLE = golden.topology("triangle")


@pytest.fixture
def cluster(hosts):
    hosts["node1"].on("rbd * ls *", "[]")
    return incus.cluster(TRIANGLE, hosts, [])


def apply(role, cluster):
    return asyncio.create_task(role(TRIANGLE).apply(TRIANGLE.nodes[0], cluster.leader, cluster))


async def test_a_restart_waits_for_a_step_that_uses_incus(cluster):
    await apply(IncusNetworkRole, cluster)
    member = cluster.hosts["node3"].on("sh -c *incus-restart", "/run/meshctl-incus-restart\n")
    async with cluster.incus_lock:
        step = apply(IncusNetworkRole, cluster)
        await asyncio.wait([step], timeout=0.2)
        assert member.ran == []
    await step
    assert member.ran == ["systemctl restart incus.service"]


@pytest.mark.parametrize("role", [IncusStorageRole, IncusPoolsRole])
async def test_a_step_waits_for_a_restart(cluster, role):
    async with cluster.incus_lock:
        step = apply(role, cluster)
        await asyncio.wait([step], timeout=0.2)
        assert cluster.leader.queried == []
    await step
    assert cluster.leader.queried
