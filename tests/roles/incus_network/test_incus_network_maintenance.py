"""The overlay's gateways once a host is back."""

import json

import pytest

from meshctl.errors import WaitError
from meshctl.host.fake import FakeHost
from meshctl.roles.incus_network import gateways, maintenance
from tests.clusters import cluster_of
from tests.fakes.incus import QEMU_CHECK
from tests.roles import golden
from tests.roles.incus_network.northbound import NORTHBOUND

TRIANGLE = golden.topology("triangle")
NODE3 = TRIANGLE.nodes[2]
MEMBERS = json.dumps(
    [{"server_name": node.name, "status": "Online", "roles": [], "url": ""} for node in TRIANGLE.nodes]
)
WITHOUT = NORTHBOUND.replace('"node3"', '"gone"')


class Quick(FakeHost):
    async def until(self, what, probe, *, timeout, every=0.2):  # type: ignore[no-untyped-def]  # noqa: ASYNC109
        await super().until(what, probe, timeout=min(timeout, 0.05), every=min(every, 0.001))


async def restored(host: FakeHost, *others: FakeHost) -> list[str]:
    mesh = cluster_of(TRIANGLE, [*(others or (FakeHost(name="node1"), FakeHost(name="node2"))), host])
    for one in (host, *others):
        one.on("incus query */cluster/members*", MEMBERS).on(QEMU_CHECK)
    await maintenance.restore(NODE3, host, mesh)
    return host.ran


async def test_a_host_that_is_a_gateway_again_is_left_alone() -> None:
    assert await restored(Quick(name="node3").on("ovn-nbctl *", NORTHBOUND)) == []


async def test_incus_is_restarted_where_it_forgot_the_gateway() -> None:
    host = Quick(name="node3").on("ovn-nbctl *", WITHOUT)

    def remembered() -> None:
        host.on("ovn-nbctl *", NORTHBOUND)

    host.on("systemctl restart incus.service", then=remembered)
    assert await restored(host) == ["systemctl restart incus.service"]


async def test_incus_is_restarted_on_the_host_that_took_the_instances_over() -> None:
    """Incus' healing takes the member that heals off the gateways."""
    host, healer = (
        Quick(name="node3").on("ovn-nbctl *", NORTHBOUND.replace('"node2"', '"gone"')),
        FakeHost(name="node2"),
    )

    def remembered() -> None:
        host.on("ovn-nbctl *", NORTHBOUND)

    healer.on("systemctl restart incus.service", then=remembered)
    assert await restored(host, FakeHost(name="node1"), healer) == []
    assert healer.ran == ["systemctl restart incus.service"]


async def test_a_host_that_stays_no_gateway_is_named() -> None:
    host = Quick(name="node3").on("ovn-nbctl *", WITHOUT).on("systemctl restart incus.service")
    with pytest.raises(WaitError, match="node3 is not a gateway"):
        await restored(host)


async def test_a_former_witness_becomes_a_gateway_although_it_is_listed_as_offline() -> None:
    *full, former = json.loads(MEMBERS)
    members = [*(one | {"roles": ["ovn-chassis"]} for one in full), former | {"status": "Offline"}]
    host = Quick(name="node3").on("ovn-nbctl *", WITHOUT).on("incus query */cluster/members*", json.dumps(members))
    host.on("incus cluster role *").on("systemctl restart *").on(QEMU_CHECK)
    await gateways.restart_members(TRIANGLE, {"node3": host}, await gateways.missing_members(TRIANGLE, host))
    assert host.ran == ["incus cluster role add node3 ovn-chassis", "systemctl restart incus.service"]
