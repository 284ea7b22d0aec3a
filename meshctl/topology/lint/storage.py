"""Lint rules for Ceph pools, disks and device classes."""

from collections.abc import Iterator

from meshctl.topology.cephpools import copies_by_disk, disks, failure_domain_count, is_paired, pools, replicas
from meshctl.topology.duties import full_hosts
from meshctl.topology.lint.rules import Hit, Severity, rule
from meshctl.topology.model import Topology


@rule(Severity.ERROR)
def class_without_disks(topology: Topology) -> Iterator[Hit]:
    """Check that every device class that a pool requires has at least one disk.

    Ceph cannot create a CRUSH rule for a class without disks. If a disk has no configured class, Ceph chooses `hdd` or
    `ssd`, never `nvme`.
    """
    for pool in (pool for pool in pools(topology) if pool.where):
        wanted = pool.stated.device_class
        exact = any(disk.device_class == wanted for node in topology.nodes for disk in node.osd_disks)
        if wanted and not (exact or (disks(topology, pool) and wanted != "nvme")):
            yield (*pool.where, "class"), f"no disk has `device_class: {wanted}`"


@rule(Severity.ERROR)
def min_size_of_pool(topology: Topology) -> Iterator[Hit]:
    """Check that a pool's `min_size` does not exceed its number of replicas.

    Ceph rejects such a value, because the pool could never accept a write.
    """
    for pool in (pool for pool in pools(topology) if pool.where):
        least, size = pool.stated.min_size, replicas(topology, pool)
        if least and least > size:
            yield (*pool.where, "min_size"), f"min_size {least} exceeds the pool's {size} replicas"


@rule(Severity.WARNING)
def copies_without_place(topology: Topology) -> Iterator[Hit]:
    """Check that each replica of a pool has its own failure domain with suitable disks.

    With fewer hosts (or OSDs) than replicas, the pool stays undersized and Ceph never reaches HEALTH_OK.
    """
    for pool in (pool for pool in pools(topology) if pool.where):
        size, there = replicas(topology, pool), failure_domain_count(topology, pool)
        if pool.placed and size > there and not is_paired(topology, pool):
            domain = "disks" if copies_by_disk(topology, pool) else "hosts with disks"
            of_class = f" of class {pool.stated.device_class}" if pool.stated.device_class else ""
            yield pool.where, f"{size} copies need as many {domain}{of_class}, but the topology has only {there}"


@rule(Severity.RISK)
def local_reads(topology: Topology) -> Iterator[Hit]:
    """Check that `ceph.local_reads` is off, because it lets one bad sector crash an OSD.

    A primary OSD repairs an object that it cannot read. Any other copy crashes in Ceph 18.2.7, and again when the
    client repeats the read (Ceph's issue 76957). No release that meshctl supports has the fix.
    """
    if topology.ceph.local_reads:
        yield (
            ("ceph", "local_reads"),
            "with Debian's Ceph, a read from a copy with a bad sector crashes its OSD; delete the key",
        )


@rule(Severity.WARNING)
def mixed_pools(topology: Topology) -> Iterator[Hit]:
    """Check that either all pools or no pools have a device class.

    A pool without a device class uses all disks, including the disks of the pools that have a class. Ceph's autoscaler
    then cannot divide the capacity among the pools, and stops adjusting the number of placement groups.
    """
    every = [pool for pool in pools(topology) if not pool.small]
    without = [pool for pool in every if not pool.stated.device_class]
    if without and len(without) < len(every):
        key = ".".join(without[0].where or ("ceph", "pools", without[0].name))
        names = ", ".join(pool.name for pool in without)
        yield ("ceph",), f"some pools have a device class, but these pools have none: {names}; set {key}.class"


@rule(Severity.ERROR)
def filesystem_servers(topology: Topology) -> Iterator[Hit]:
    """Check that there are no more CephFS file systems than hosts.

    Each file system needs its own metadata server, and each host runs only one. A witness runs none.
    """
    count, hosts = len(topology.ceph.filesystems), len(full_hosts(topology))
    if count > hosts:
        yield ("ceph", "filesystems"), f"{count} file systems need as many hosts, but the topology has only {hosts}"


@rule(Severity.ERROR)
def pool_twice(topology: Topology) -> Iterator[Hit]:
    """Check that each Ceph pool is used for only one purpose.

    If RBD images and CephFS files shared a pool, they could not be accounted for, moved or deleted separately.
    """
    seen: set[str] = set()
    for pool in pools(topology):
        if pool.name in seen:
            yield pool.where, f"the pool {pool.name} is already used for a different purpose"
        seen.add(pool.name)


@rule(Severity.ERROR)
def disk_without_lvm(topology: Topology) -> Iterator[Hit]:
    """Check that encrypted disks and disks with several OSDs use LVM.

    `mode: raw` supports neither feature. A disk with several OSDs also cannot have `db`, because a database device
    belongs to a single OSD.
    """
    for node in topology.nodes:
        for i, disk in enumerate(node.disks):
            if disk.needs_lvm and disk.mode == "raw":
                yield (
                    ("nodes", node.name, "disks", i),
                    f"{disk.path} can't use `mode: raw`, because encryption and multiple OSDs require LVM",
                )
            if disk.osds > 1 and disk.db:
                yield ("nodes", node.name, "disks", i), f"{disk.db} can't be the database of {disk.osds} OSDs"


@rule(Severity.ERROR)
def affinity_twice(topology: Topology) -> Iterator[Hit]:
    """Check that the primary affinity is not configured for both a disk and its device class.

    The value of a class applies to all its OSDs, so the two values would overwrite each other on every run.
    """
    classes = [str(name) for name, one in topology.ceph.classes.items() if one.primary_affinity is not None]
    for node in topology.nodes:
        for i, disk in enumerate(node.disks):
            if classes and disk.primary_affinity is not None and disk.device_class in {"auto", *classes}:
                where = ("nodes", node.name, "disks", i, "primary_affinity")
                names = " and ".join(classes)
                text = (
                    f"ceph.classes already sets primary_affinity for {names} disks, which may include this disk; "
                    "set the key for either the disk or its device class"
                )
                yield where, text


@rule(Severity.ERROR)
def database_twice(topology: Topology) -> Iterator[Hit]:
    """Check that each database device belongs to one OSD and is not also a data disk.

    If two OSDs used the same device, one would overwrite the other. An OSD that loses its database loses all its data.
    """
    for node in topology.nodes:
        used = {disk.path for disk in node.disks}
        for i, disk in enumerate(node.disks):
            if disk.db in used:
                yield ("nodes", node.name, "disks", i, "db"), f"{disk.db} is used by another OSD of {node.name}"
            used |= {disk.db} if disk.db else set()
