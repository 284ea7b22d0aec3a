"""Lint rules for additional Incus storage pools."""

from collections import Counter
from collections.abc import Iterator

from meshctl.topology.lint.rules import Hit, Severity, rule
from meshctl.topology.model import Topology
from meshctl.topology.pools import PoolSection
from meshctl.topology.positions import Path as YamlPath

STORAGE: YamlPath = ("incus", "storage")


@rule(Severity.ERROR)
def pool_place(topology: Topology) -> Iterator[Hit]:
    """Check that each storage pool has exactly one backend, and a source that its driver supports.

    The backend is a Ceph pool, a CephFS file system, or a local disk or directory on each host. The `dir` driver needs
    a directory, `lvm` and `zfs` need an empty disk, and `btrfs` accepts either.
    """
    for name, pool in topology.incus.storage.items():
        where = (*STORAGE, name)
        backends = [key for key in ("ceph", "cephfs", "driver") if getattr(pool, key)]
        if len(backends) != 1:
            yield (
                where,
                f"set exactly one of the keys 'ceph', 'cephfs' and 'driver'; found {' and '.join(backends) or 'none'}",
            )
        elif pool.driver == "cephobject" and (pool.source or pool.nodes):
            yield where, "a cephobject pool is stored on `ceph.gateway`; delete `source` and `nodes`"
        elif pool.driver is None and (pool.source or pool.nodes):
            yield (
                where,
                (
                    "the keys 'source' and 'nodes' apply only to pools with a driver; this pool is on "
                    f"Ceph ({pool.place('')})"
                ),
            )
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
            yield (
                key,
                f"the dir driver needs a directory, but {place} is a disk; use btrfs to create a file system on it",
            )
        elif pool.driver in {"lvm", "zfs"} and place and not disk:
            yield key, f"the {pool.driver} driver needs an empty disk, but {place} is a directory"
        elif f"{place}/".startswith("/var/lib/incus/"):
            yield key, f"{place} is managed by Incus; omit the source, and Incus creates the pool under /var/lib/incus"


@rule(Severity.ERROR)
def pool_names(topology: Topology) -> Iterator[Hit]:
    """Check that storage pools have unique names and sources.

    Two pools on the same Ceph pool, disk or directory would claim each other's volumes, so Incus rejects the second
    pool.
    """
    incus = topology.incus
    for key in ("remote_pool", "local_pool"):
        if (name := getattr(incus, key)) in incus.storage:
            yield (
                (*STORAGE, name),
                f"the name {name} is already used by incus.{key}; delete that key or change its value",
            )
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
                yield (*STORAGE, name), f"{place} of {node.name} is listed {places[place]} times"


@rule(Severity.ERROR)
def pool_on_ceph(topology: Topology) -> Iterator[Hit]:
    """Check that the `ceph` section defines the pool, file system or gateway that each storage pool uses.

    Storage pools are created last, so the bootstrap would otherwise fail at the very end. List pools and file systems
    in the `ceph` section even if you created them manually.
    """
    for name, pool in topology.incus.storage.items():
        if pool.driver == "cephobject" and topology.ceph.gateway is None:
            yield (*STORAGE, name, "driver"), "buckets need an S3 gateway; add `ceph: {gateway: {}}`"
        for key, there in (("ceph", topology.ceph.pools), ("cephfs", topology.ceph.filesystems)):
            place = getattr(pool, key)
            if place and place not in there and place != topology.ceph.pool:
                section = "pools" if key == "ceph" else "filesystems"
                yield (
                    (*STORAGE, name, key),
                    f"ceph.{section} has no entry {place!r}; known: {', '.join(there) or 'none'}",
                )
