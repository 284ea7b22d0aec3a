"""Storage pools that the topology has beside the one on Ceph."""

import base64
import json
from dataclasses import replace

import pytest

from meshctl.errors import HostsError, MeshctlError, RefusedError
from meshctl.roles.incus_pools.role import IncusPoolsRole
from meshctl.services.incus.storagepools import access
from meshctl.topology.pools import PoolSection
from tests.fakes import incus as incusworld
from tests.roles import golden
from tests.roles.incus.running_cluster import resource
from tests.roles.incus_pools.pool_hosts import apply, hosts, incus, topology, verify

__all__ = ["hosts", "incus", "topology"]  # the fixtures


async def test_they_are_made_once_on_every_member(topology, hosts, incus):
    await apply(topology, hosts)
    assert await verify(topology, hosts) == []
    assert incus.pools["ssd"]["config"] == {
        "ceph.cluster_name": "ceph",
        "ceph.user.name": "incus",
        "ceph.rbd.features": "layering,exclusive-lock,object-map,fast-diff",
        "ceph.osd.pool_name": "ssd",
        "user.meshctl": "true",
        "volume.size": "20GiB",
    }
    disks = {name: incus.of_members["scratch", name] for name in hosts}
    assert disks == {"node1": {"source": "/dev/sdc"}, "node2": {"source": "/dev/sdd"}, "node3": {"source": "/dev/sdc"}}
    assert hosts["node3"].ran == ["mkdir -p /srv/fast"]
    assert await apply(topology, hosts) == []


async def test_a_changed_setting_is_corrected_and_the_owners_are_left(topology, hosts, incus):
    await apply(topology, hosts)
    incus.pools["ssd"]["config"].update({"volume.size": "1GiB", "user.mine": "yes"})
    incus.pools["ssd"]["description"] = "the fast one"
    assert await verify(topology, hosts) == ["the setting volume.size of storage pool ssd differs from the topology"]
    await apply(topology, hosts)
    assert hosts["node1"].ran[-1] == (
        'incus query --wait -X PATCH -d {"config": {"volume.size": "20GiB"}, "description": "the fast one"} '
        "/1.0/storage-pools/ssd"
    )


async def test_incus_user_gets_the_pools_beside_what_it_has(topology, hosts):
    await apply(topology, hosts)
    change = next(line for line in hosts["node1"].ran if "auth caps" in line and "pool=ssd" in line)
    assert '"osd", "profile rbd pool=incus, profile rbd pool=ssd"' in change
    assert access.needed("cephfs", "shared")["mds"] == "allow rw fsname=shared"


async def test_what_is_no_longer_named_is_left_and_told(topology, hosts):
    await apply(topology, hosts)
    notes = []
    triangle = golden.topology("triangle")
    assert await apply(triangle, hosts, notes) == []
    assert [note.split(":")[0] for note in notes] == [
        f"the topology no longer configures the storage pool {name}" for name in ("ssd", "scratch", "fast", "shared")
    ]


async def test_a_pool_of_another_kind_is_refused(topology, hosts, incus):
    incus.pools["fast"] = resource("fast", ["node1"], driver="zfs")
    with pytest.raises(RefusedError, match="storage pool 'fast' of type zfs"):
        await apply(topology, hosts)


def disk(path: str, head: bytes, signatures: str) -> str:
    lsblk = {"blockdevices": [{"name": path, "type": "disk", "size": 10**10, "ro": False, "mountpoints": [None]}]}
    parts = {
        "disk": f"{path}\nblock",
        "lsblk": json.dumps(lsblk),
        "wipefs": signatures,
        "head": base64.b64encode(head.ljust(4096, b"\0")).decode(),
        "tags": "",
    }
    return "".join(f"\n@@ {name} {path}\n{text}\n" for name, text in parts.items())


async def foresee(topology, hosts):
    await IncusPoolsRole(topology).foresee(incusworld.cluster(topology, hosts, []))


async def test_disks_with_data_and_kernels_that_lack_something_are_refused_first(topology, hosts):
    full = json.dumps({"signatures": [{"type": "ext4"}]})
    for host in hosts.values():
        host.on("sh -c *lacks*", "new scratch\n").on("sh -s -- /dev/sdc", disk("/dev/sdc", b"", ""))
    hosts["node2"].on("sh -s -- /dev/sdd", disk("/dev/sdd", b"", ""))
    await foresee(topology, hosts)
    hosts["node2"].on("sh -s -- /dev/sdd", disk("/dev/sdd", b"data", full))
    with pytest.raises(
        RefusedError, match=r"sdd .* is not empty: .*; the disk is configured for the storage pool scratch"
    ):
        await foresee(topology, hosts)
    hosts["node2"].on("sh -c *lacks*", "lacks cephfs\nnew shared\n")
    with pytest.raises(RefusedError, match="the storage pool shared needs"):
        await foresee(topology, hosts)
    hosts["node2"].on("sh -c *lacks*", "lacks cephfs\n")  # it has the pool already
    await foresee(topology, hosts)


def stating(topology, **pools):
    """The topology with other sections for some of its pools."""
    storage = {name: PoolSection.model_validate(section) for name, section in pools.items()}
    return replace(topology, incus=topology.incus.model_copy(update={"storage": topology.incus.storage | storage}))


@pytest.mark.parametrize(
    ("pools", "said"),
    [
        (
            {"scratch": {"driver": "btrfs", "source": "/dev/sdc"}},
            "node2: the storage pool scratch is on /dev/sdd, which can't be changed to /dev/sdc",
        ),
        (
            {"fast": {"driver": "dir"}},
            "node1: the storage pool fast is on /srv/fast, which can't be changed to the default location",
        ),
        ({"ssd": {"ceph": "incus2"}}, "node1: the storage pool ssd is on ssd, which can't be changed to incus2"),
    ],
)
async def test_another_source_is_refused_with_the_way_out(topology, hosts, pools, said):
    await apply(topology, hosts)
    before = incusworld.changes(hosts)
    for host in hosts.values():
        host.on("readlink *", "/dev/sdd\n/dev/sdc\n")
    with pytest.raises(MeshctlError) as caught:
        await apply(stating(topology, **pools), hosts)
    first = caught.value.errors[0] if isinstance(caught.value, HostsError) else caught.value
    assert isinstance(first, RefusedError)
    assert str(first) == said
    assert "incus move INSTANCE --storage NEW" in first.advice
    assert incusworld.changes(hosts) == before


async def test_another_name_of_the_same_disk_is_none(topology, hosts):
    await apply(topology, hosts)
    for host in hosts.values():
        host.on("readlink *", "/dev/sdc\n/dev/sdc\n")
    lasting = {"driver": "btrfs", "source": "/dev/disk/by-id/ata-X"}
    assert await apply(stating(topology, scratch=lasting), hosts) == []


async def test_one_that_a_member_could_not_start_is_named(topology, hosts, incus):
    await apply(topology, hosts)
    name = next(iter(topology.incus.storage))
    incus.unavailable = {(name, "node3")}
    assert await verify(topology, hosts) == [f"storage pool {name} is unavailable on this member"]
