"""Incus' further storage pools."""

from collections import Counter
from collections.abc import Iterator

from meshctl.topology.lint.rules import Hit, Severity, rule
from meshctl.topology.model import Topology
from meshctl.topology.pools import PoolSection
from meshctl.topology.positions import Path as YamlPath

STORAGE: YamlPath = ("incus", "storage")


@rule(Severity.ERROR)
def pool_place(topology: Topology) -> Iterator[Hit]:
    """A storage pool is on one thing: a Ceph pool, a CephFS, or each host's own disk or folder.

    Incus' drivers differ in what they can use: `dir` has folders, `lvm` and `zfs` have empty disks, `btrfs` either.
    """
    for name, pool in topology.incus.storage.items():
        where = (*STORAGE, name)
        stated = [key for key in ("ceph", "cephfs", "driver") if getattr(pool, key)]
        if len(stated) != 1:
            yield where, f"{' and '.join(stated) or 'neither'} stated; state one of ceph, cephfs and driver"
        elif pool.driver == "cephobject" and (pool.source or pool.nodes):
            yield where, "a pool for buckets is on `ceph.gateway`; delete `source` and `nodes`"
        elif pool.driver is None and (pool.source or pool.nodes):
            yield where, f"source and nodes are for pools with a driver; this one is on {pool.place('')}"
        else:
            yield from _places(where, pool)
        for node in pool.nodes.keys() - {node.name for node in topology.nodes}:
            yield (*where, "nodes", node), f"there is no node {node}"


def _places(where: YamlPath, pool: PoolSection) -> Iterator[Hit]:
    places = [((*where, "source"), pool.source or "")]
    places += [((*where, "nodes", node), place) for node, place in pool.nodes.items()]
    for key, place in places:
        disk = place.startswith("/dev/")
        if pool.driver == "dir" and disk:
            yield key, f"dir takes a folder; {place} is a disk (btrfs makes a file system on it)"
        elif pool.driver in {"lvm", "zfs"} and place and not disk:
            yield key, f"{pool.driver} takes an empty disk; {place} is a folder"
        elif f"{place}/".startswith("/var/lib/incus/"):
            yield key, f"{place} is Incus' own; leave it out, and Incus makes a place there"


@rule(Severity.ERROR)
def pool_names(topology: Topology) -> Iterator[Hit]:
    """Storage pools have names and places of their own.

    Two pools on one Ceph pool, disk or folder would take each other's volumes for their own; Incus refuses the second.
    """
    incus = topology.incus
    for key in ("remote_pool", "local_pool"):
        if (name := getattr(incus, key)) in incus.storage:
            yield (*STORAGE, name), f"{name} is the name of incus.{key}"
    taken = {topology.ceph.pool: f"incus.remote_pool ({incus.remote_pool})"}
    for name, pool in incus.storage.items():
        if pool.ceph and (other := taken.setdefault(pool.ceph, name)) != name:
            yield (*STORAGE, name, "ceph"), f"Ceph's pool {pool.ceph} is already used by {other}"
    for node in topology.nodes:
        places = Counter(pool.place(node.name) for pool in incus.storage.values() if pool.driver)
        places.update(disk.path for disk in node.osd_disks)
        for name, pool in incus.storage.items():
            place = pool.place(node.name) if pool.driver else ""
            if place and places[place] > 1:
                yield (*STORAGE, name), f"{place} of {node.name} is named {places[place]} times"


@rule(Severity.ERROR)
def pool_on_ceph(topology: Topology) -> Iterator[Hit]:
    """Ceph has what a storage pool is on.

    Storage pools come last: a pool or file system that nobody makes would be missed when all else is done. Name one
    that was made by hand there, too.
    """
    for name, pool in topology.incus.storage.items():
        if pool.driver == "cephobject" and topology.ceph.gateway is None:
            yield (*STORAGE, name, "driver"), "buckets need an S3 gateway; add `ceph: {gateway: {}}`"
        for key, there in (("ceph", topology.ceph.pools), ("cephfs", topology.ceph.filesystems)):
            place = getattr(pool, key)
            if place and place not in there and place != topology.ceph.pool:
                section = "pools" if key == "ceph" else "filesystems"
                yield (*STORAGE, name, key), f"ceph.{section} has no {place}; known: {', '.join(there) or 'none'}"
