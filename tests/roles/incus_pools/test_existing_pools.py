"""What Incus has of storage pools becomes a file that a bootstrap has nothing to do for."""

from meshctl.roles.incus_pools.existing import EXISTING
from tests.fakes import incus as incusworld
from tests.roles import golden
from tests.roles.importing import imported, omitted
from tests.roles.incus.running_cluster import resource
from tests.roles.incus_pools.pool_hosts import POOLS, apply, hosts, incus, topology, verify

__all__ = ["hosts", "incus", "topology"]
CEPH = POOLS.partition("incus:")[0]
BEFORE = (golden.TOPOLOGIES / "triangle.yaml").read_text() + CEPH


async def test_what_was_made_is_written_and_nothing_is_to_be_done(topology, hosts, incus):
    await apply(topology, hosts)
    found = await imported(EXISTING, incusworld.cluster(topology, hosts, []), BEFORE)
    assert (
        found.text.removeprefix(BEFORE)
        == """
incus:
  storage:
    ssd: {ceph: ssd, config: {volume.size: 20GiB}}
    scratch: {driver: btrfs, source: /dev/sdc, nodes: {node2: /dev/sdd}}
    fast: {driver: dir, source: /srv/fast}
    shared: {cephfs: shared}
"""
    )
    assert omitted(found) == {}
    before = incusworld.changes(hosts)
    await apply(found.topology, hosts)
    assert await verify(found.topology, hosts) == []
    assert incusworld.changes(hosts) == before


async def test_what_is_on_unknown_things_is_left_out(topology, hosts, incus):
    await apply(topology, hosts)
    tank = {"source": "tank", "zfs.pool_name": "tank"}
    incus.pools["tank"] = resource("tank", ["node1"], driver="zfs", config=tank, description="")
    incus.pools["far"] = resource("far", ["node1"], driver="truenas", description="")
    incus.pools["remote"] = resource(
        "remote", ["node1"], driver="ceph", config={"volume.size": "20GiB"}, description=""
    )
    incus.of_members["scratch", "node1"]["size"] = "5GiB"
    found = await imported(EXISTING, incusworld.cluster(topology, hosts, []), BEFORE.replace("ssd: {}", ""))
    assert found.added == ("incus.storage.scratch", "incus.storage.fast", "incus.storage.shared")
    assert omitted(found) == {
        "size of the storage pool scratch": "it differs between hosts, but the topology allows only one value",
        "the storage pool far": "the topology does not support pools of type truenas",
        "volume.size of the storage pool remote": (
            "the topology does not configure this setting, and bootstrap leaves it unchanged"
        ),
        "incus.storage.ssd": "ceph.pools has no entry 'ssd'; known: none",
        "incus.storage.tank": "a disk like /dev/disk/by-id/… or a directory like /srv/fast expected; found 'tank'",
    }
