"""Device classes that the topology states otherwise: changed with the amount named, or refused."""

import pytest

from meshctl.errors import RefusedError
from meshctl.roles.ceph_osd.classes import set_classes
from meshctl.roles.ceph_osd.rebalance import Place
from tests.fakes.ceph import CephHost, rule

SEEN = {0: "hdd", 1: "ssd", 2: "hdd"}
THERE = {osd: Place(f"node{osd + 1}", name, 1) for osd, name in SEEN.items()}


@pytest.fixture
def host() -> CephHost:
    host = CephHost(name="node1")
    for osd, name in SEEN.items():
        host.world.add_osd(osd)
        host.world.classes[osd] = name
    host.world.pools["hdd"] = {"size": 3, "min_size": 2, "application_metadata": {}, "crush_rule": "hdd_host"}
    host.world.rules["hdd_host"] = rule(1, "default~hdd", "host")
    host.world.used[0] = 90 << 30
    return host


async def test_changed_with_what_moves(host: CephHost) -> None:
    await set_classes(host, {0: "nvme", 1: "ssd"}, SEEN, THERE)
    assert host.world.classes == {0: "nvme", 1: "ssd", 2: "hdd"}
    assert host.reasons == ["osd.0 gets the class nvme instead of hdd (up to 90 GiB to copy, about 21 min)"]
    host.forget()
    await set_classes(host, {0: "nvme", 1: "ssd"}, host.world.classes, THERE)
    assert host.ran == []


async def test_what_its_new_class_has_comes_to_it(host: CephHost) -> None:
    host.world.pools["ssd"] = {"size": 2, "min_size": 1, "application_metadata": {}, "crush_rule": "ssd_host"}
    host.world.rules["ssd_host"] = rule(2, "default~ssd", "host")
    host.world.stored["ssd"] = 60 << 30
    await set_classes(host, {0: "ssd"}, SEEN, THERE)
    assert host.reasons == ["osd.0 gets the class ssd instead of hdd (up to 150 GiB to copy, about 36 min)"]


async def test_refused_while_a_pool_would_have_no_disk(host: CephHost) -> None:
    with pytest.raises(RefusedError, match="pool 'hdd' uses disks of class hdd"):
        await set_classes(host, {0: "ssd", 2: "ssd"}, SEEN, THERE)
    assert host.ran == []
