"""Pools on disks of a class: rules, quotas, primary affinity, and what a later change says that it will copy."""

import pytest

from meshctl.errors import HostError, RefusedError
from meshctl.roles.ceph_pool.role import CephPoolRole
from tests.fakes.ceph import CephHost, rule
from tests.roles.ceph_pool.classed_pools import POOLS, bootstrap, host, mesh

__all__ = ["host"]  # the fixtures


async def test_each_pool_is_on_its_class(host: CephHost) -> None:
    await bootstrap(mesh(), host)
    pools = host.world.pools
    assert {name: pool["crush_rule"] for name, pool in pools.items()} == {
        "ssd": "ssd_host",
        ".mgr": "ssd_host",
        "hdd": "hdd_host",
    }
    assert pools["ssd"]["quota_max_bytes"] == 500 << 30
    assert (pools["hdd"]["size"], pools["hdd"]["min_size"]) == (3, 1)
    assert host.world.affinities == {0: 0.25, 2: 0.25, 4: 0.25}
    assert host.world.caps["client.incus"] == {
        "mgr": "profile rbd pool=ssd, profile rbd pool=hdd",
        "mon": "profile rbd",
        "osd": "profile rbd pool=ssd, profile rbd pool=hdd",
        "mds": "allow r",
    }
    host.forget()
    await bootstrap(mesh(), host)
    assert host.ran == []


async def test_objects_have_a_large_pool_and_small_ones(host: CephHost) -> None:
    objects = "  gateway: {metadata: {class: ssd}, data: {class: hdd}}\n"
    await bootstrap(mesh(POOLS + objects), host)
    made = [one for one in host.world.told if one["prefix"] == "osd pool create" and "rgw" in one["pool"]]
    assert made[0]["pool"] == "default.rgw.buckets.data"
    assert (made[0]["rule"], made[0]["pg_num"]) == ("hdd_host", 32)
    assert {(one["rule"], one["pg_num"]) for one in made[1:]} == {("ssd_host", 8)}
    notes: list[str] = []
    await bootstrap(mesh(), host, note=notes.append)
    (note,) = notes
    assert note.startswith("Ceph's pool 'default.rgw.buckets.data' is no longer in")


async def test_a_pool_moves_to_another_class_and_says_how_much_that_is(host: CephHost) -> None:
    await bootstrap(mesh(), host)
    host.forget()
    host.reasons.clear()
    host.world.stored["hdd"] = 300 << 30
    await bootstrap(mesh(POOLS.replace("hdd: {class: hdd, min_size: 1}", "hdd: {class: ssd, min_size: 1}")), host)
    (reason,) = host.reasons
    assert reason == (
        "pool 'hdd' gets disks of class ssd instead of disks of class hdd (up to 900 GiB to copy, about 9 min)"
    )
    assert [command["prefix"] for command in host.world.told] == ["osd pool set"]


async def test_rules_of_the_owners_own_are_used(host: CephHost) -> None:
    host.world.rules["fast"] = rule(7, "default~ssd", "host")
    await bootstrap(mesh(), host)
    assert host.world.pools["ssd"]["crush_rule"] == "fast"
    assert set(host.world.rules) == {"replicated_rule", "fast", "hdd_host"}


async def test_a_rule_of_that_name_that_does_something_else_is_refused(host: CephHost) -> None:
    host.world.rules["ssd_host"] = rule(7, "default~ssd", "rack")
    with pytest.raises(RefusedError, match="ssd_host was not created by meshctl"):
        await bootstrap(mesh(), host)
    assert host.ran == []


async def test_a_class_that_ceph_has_not_chosen_is_named(host: CephHost) -> None:
    host.world.classes = dict.fromkeys(range(6), "ssd")
    with pytest.raises(HostError, match="no OSD has the class hdd; existing classes: ssd"):
        await bootstrap(mesh(), host)


async def test_a_pool_whose_line_is_gone_stays_and_is_noted(host: CephHost) -> None:
    await bootstrap(mesh(), host)
    host.forget()
    notes: list[str] = []
    await bootstrap(mesh("\nceph: {pool: ssd, pools: {ssd: {class: ssd}}}\n"), host, note=notes.append)
    (note,) = notes
    assert note.startswith("Ceph's pool 'hdd' is no longer in ")
    assert host.ran == []


async def test_only_another_pool_concerns_nobody_else(host: CephHost) -> None:
    """Then no instance has to be started for a test."""
    said: list[str] = []
    more = POOLS.replace("    hdd:", "    cold: {class: hdd}\n    hdd:")
    for topology, harmless in (
        (mesh(), False),
        (mesh(more), True),
        (mesh(more.replace("ssd: {class: ssd", "new: {class: ssd}\n    ssd: {class: hdd")), False),
    ):
        said.clear()
        await bootstrap(topology, host, harmless=lambda: said.append("harmless"))
        assert bool(said) == harmless


async def test_placement_groups_are_shared_by_pools_on_the_same_disks(host: CephHost) -> None:
    more = POOLS.replace("hdd: {class: hdd, min_size: 1}", "hdd: {class: hdd, bulk: true}\n    cold: {class: hdd}")
    await bootstrap(mesh(more), host)
    made = {one["pool"]: one.get("pg_num") for one in host.world.told if one["prefix"] == "osd pool create"}
    assert made == {"ssd": 32, ".mgr": 1, "hdd": 32, "cold": 32}


def test_only_classes_wait_for_osds() -> None:
    assert CephPoolRole(mesh()).further_needs() == {"ceph_osd"}
    assert CephPoolRole(mesh("\nceph: {pools: {more: {quota: 1GiB}}}\n")).further_needs() == set()
