"""The overlay's gateways once a host is back."""

import json

import pytest

from meshctl.errors import WaitError
from meshctl.roles.incus_network import gateways, maintenance
from tests.clusters import cluster_of
from tests.fakes.incus import QEMU_CHECK, changes
from tests.roles import golden
from tests.roles.incus_network.northbound import NORTHBOUND

TRIANGLE = golden.topology("triangle")
NODE3 = TRIANGLE.nodes[2]
MEMBERS = json.dumps(
    [{"server_name": node.name, "status": "Online", "roles": [], "url": ""} for node in TRIANGLE.nodes]
)
RESTART = "systemctl restart incus.service"
WITHOUT = NORTHBOUND.replace('"node3"', '"gone"')


@pytest.fixture
def mesh():
    cluster = cluster_of(TRIANGLE)
    for host in cluster.hosts.values():
        host.slow = 0.001
        host.on("incus query */cluster/members*", MEMBERS).on(QEMU_CHECK)
    return cluster


@pytest.mark.parametrize("missing", [None, "node3", "node2"], ids=["nobody", "the restored host", "the healer"])
async def test_incus_is_restarted_only_where_it_forgot_the_gateway(mesh, missing) -> None:
    """Incus' healing takes the member that heals off the gateways."""
    host = mesh.hosts["node3"].on("ovn-nbctl *", NORTHBOUND.replace(f'"{missing}"', '"gone"'))
    for member in mesh.hosts.values():
        member.on(RESTART, then=lambda: host.on("ovn-nbctl *", NORTHBOUND))
    await maintenance.restore(NODE3, host, mesh)
    assert changes(mesh.hosts) == ([f"{missing}: {RESTART}"] if missing else [])


async def test_a_host_that_stays_no_gateway_is_named(mesh) -> None:
    host = mesh.hosts["node3"].on("ovn-nbctl *", WITHOUT).on(RESTART)
    with pytest.raises(WaitError, match="node3 is not a gateway"):
        await maintenance.restore(NODE3, host, mesh)


async def test_a_former_witness_becomes_a_gateway_although_it_is_listed_as_offline(mesh) -> None:
    *full, former = json.loads(MEMBERS)
    members = [*(one | {"roles": ["ovn-chassis"]} for one in full), former | {"status": "Offline"}]
    host = mesh.hosts["node3"].on("ovn-nbctl *", WITHOUT).on("incus query */cluster/members*", json.dumps(members))
    host.on("incus cluster role *").on(RESTART)
    await gateways.restart_members(TRIANGLE, {"node3": host}, await gateways.missing_members(TRIANGLE, host))
    assert host.ran == ["incus cluster role add node3 ovn-chassis", RESTART]
