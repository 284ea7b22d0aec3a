"""Copies of the data: more of meshctl's own accord, fewer only where the owner has written the number down."""

from dataclasses import replace

import pytest

from meshctl.errors import RefusedError
from meshctl.topology import Topology
from tests.fakes.ceph import CephHost
from tests.roles import golden
from tests.roles.ceph_pool.classed_pools import bootstrap

THREE = {"size": 3, "min_size": 2}
TRIANGLE = golden.topology("triangle")


def with_disks(hosts: int, replicas: int | None = None) -> Topology:
    """The triangle with disks on its first hosts only."""
    nodes = tuple(node if i < hosts else replace(node, disks=()) for i, node in enumerate(TRIANGLE.nodes))
    return replace(TRIANGLE, nodes=nodes, ceph=TRIANGLE.ceph.model_copy(update={"replicas": replicas}))


@pytest.fixture
def host() -> CephHost:
    host = CephHost(name="node1")
    for name, use in (("incus", "rbd"), (".mgr", "mgr")):
        host.world.pools[name] = {**THREE, "application_metadata": {use: {}}}
    return host


def sizes(host: CephHost) -> dict[str, tuple[int, int]]:
    return {name: (pool["size"], pool["min_size"]) for name, pool in host.world.pools.items()}


async def test_a_deleted_disk_is_no_wish_for_fewer_copies(host: CephHost) -> None:
    with pytest.raises(
        RefusedError, match=r"incus keeps 3, \.mgr keeps 3, but in .* only 2 hosts have disks"
    ) as raised:
        await bootstrap(with_disks(2), host)
    assert "`ceph: {replicas: 2}`" in raised.value.advice
    assert host.ran == []


async def test_the_number_that_the_refusal_asks_for_is_obeyed_and_told(host: CephHost) -> None:
    await bootstrap(with_disks(2, replicas=2), host)
    assert sizes(host) == {"incus": (2, 1), ".mgr": (2, 1)}
    (reason,) = host.reasons
    assert reason.startswith(
        "pool 'incus' keeps 2 copies instead of 3 and has a min_size of 1 instead of 2; pool '.mgr'"
    )


async def test_three_stated_copies_stay_on_two_hosts(host: CephHost) -> None:
    await bootstrap(with_disks(2, replicas=3), host)
    assert sizes(host) == {"incus": (3, 2), ".mgr": (3, 2)}
    assert host.ran == []


async def test_a_cluster_that_grew_gets_its_copies_in_an_order_that_ceph_takes(host: CephHost) -> None:
    for pool in host.world.pools.values():
        pool.update(size=1, min_size=1)
    await bootstrap(with_disks(3), host)
    assert sizes(host) == {"incus": (3, 2), ".mgr": (3, 2)}
    assert [command["var"] for command in host.world.told] == ["size", "size", "min_size", "min_size"]


async def test_a_single_copy_needs_words_that_ceph_wants(host: CephHost) -> None:
    await bootstrap(with_disks(1, replicas=1), host)
    assert sizes(host) == {"incus": (1, 1), ".mgr": (1, 1)}
    assert host.world.told[0]["yes_i_really_mean_it"] is True


async def test_an_owner_who_wants_more_keeps_it(host: CephHost) -> None:
    host.world.pools["incus"]["min_size"] = 3
    await bootstrap(with_disks(3), host)
    assert host.ran == []


@pytest.mark.parametrize(
    ("disks", "groups"), [(1, {"pg_num": 32}), (2, {"pg_num": 128, "bulk": True}), (8, {"pg_num": 128, "bulk": True})]
)
async def test_several_disks_a_host_have_work_for_all(disks: int, groups: dict[str, object]) -> None:
    some = tuple(TRIANGLE.nodes[0].disks[0].model_copy(update={"path": f"/dev/sd{n}"}) for n in range(disks))
    topology = replace(TRIANGLE, nodes=tuple(replace(node, disks=some) for node in TRIANGLE.nodes))
    host = CephHost(name="node1")
    await bootstrap(topology, host)
    (made,) = (command for command in host.world.told if command.get("pool") == "incus" and "pg_num" in command)
    assert {key: made[key] for key in ("pg_num", "bulk") if key in made} == groups
