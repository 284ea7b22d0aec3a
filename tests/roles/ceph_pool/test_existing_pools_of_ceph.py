"""What Ceph has of pools and file systems becomes a file that a bootstrap has nothing to do for."""

from pathlib import Path

from meshctl.roles.ceph_pool.existing import EXISTING
from meshctl.topology import loads
from tests.clusters import cluster_of
from tests.fakes.ceph import rule
from tests.roles.ceph_pool.classed_pools import POOLS, TRIANGLE, TWO, bootstrap, host, mesh
from tests.roles.importing import imported, omitted

__all__ = ["host"]
BEFORE = TRIANGLE.replace("disks: [/dev/sdb]", TWO) + "ceph: {pool: ssd}\n"
FILES = "  filesystems: {shared: {metadata: {class: ssd}, data: {class: hdd, replicas: 2}, snapshots: false}}\n"


async def test_what_was_made_is_written_and_nothing_is_to_be_done(host):
    await bootstrap(mesh(POOLS + FILES), host)
    pools = tuple(f"cephfs.shared.{one}" for one in ("meta", "data"))
    host.world.filesystems["shared"] = {"pools": pools, "snapshots": False}
    found = await imported(EXISTING, cluster_of(mesh(), [host]), BEFORE)
    assert (
        found.text.removeprefix(BEFORE[:-2])
        == """,
  pools: {ssd: {class: ssd, quota: 500GiB}, hdd: {class: hdd, min_size: 1}},
  filesystems: {shared: {metadata: {class: ssd}, data: {class: hdd, replicas: 2}, snapshots: false}},
  classes: {hdd: {primary_affinity: 0.25}}}
"""
    )
    assert omitted(found) == {}
    host.forget()
    await bootstrap(found.topology, host)
    assert host.ran == []


async def test_made_by_hand_it_stays_as_it_is(host):
    await bootstrap(loads(BEFORE, Path("t.yaml")), host)
    world = host.world
    world.rules["racks"] = rule(7, "default", "rack")
    world.rules["mine"] = rule(8, "default~hdd", "host")
    rbd = {"size": 2, "min_size": 1, "application_metadata": {"rbd": {}}}
    world.pools |= {
        "slow": {**rbd, "crush_rule": "mine", "quota_max_bytes": 3 << 40, "options": {"compression_mode": "force"}},
        "racks": {**rbd, "crush_rule": "racks", "quota_max_bytes": 5},
        "coded": {**rbd, "type": 3},
        "with.dot": rbd,
        ".rgw.root": {**rbd, "application_metadata": {"rgw": {}}},
    }
    world.affinities[1] = 0.5
    found = await imported(EXISTING, cluster_of(mesh(), [host]), BEFORE)
    assert (
        found.text.removeprefix(BEFORE[:-2])
        == """, pools: {slow: {class: hdd, replicas: 2, quota: 3TiB}, racks: {replicas: 2}}}
"""
    )
    assert list(omitted(found)) == [
        "compression_mode of Ceph's pool slow",
        "the CRUSH rule racks of Ceph's pool racks",
        "the quota of 5 bytes of Ceph's pool racks",
        "Ceph's pool coded",
        "Ceph's pool .rgw.root",
        "the primary affinities of OSDs of class ssd",
        "ceph.pools.with.dot",
    ]
    host.forget()
    await bootstrap(found.topology, host)
    assert host.ran == []
