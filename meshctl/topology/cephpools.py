"""List the Ceph pools of a topology, and count the disks and replicas of each pool."""

from dataclasses import dataclass, field

from meshctl.topology.duties import has_witness
from meshctl.topology.model import Topology
from meshctl.topology.storage import CephPoolSection

MOST_COPIES = 3
"""The maximum number of replicas, unless the topology configures more."""

PAIRED_COPIES = 4
"""The number of replicas of a pool that keeps two replicas on each of two hosts."""

BUCKETS = "default.rgw.buckets.data"
GATEWAY_METADATA_POOLS = (
    *(".rgw.root", "default.rgw.log", "default.rgw.control", "default.rgw.meta"),
    *("default.rgw.buckets.index", "default.rgw.buckets.non-ec"),
)
"""The metadata pools of the RADOS Gateway, under the names that the gateway uses by default."""


@dataclass(frozen=True, slots=True)
class Pool:
    """A Ceph pool with its application and its settings from the topology."""

    name: str
    application: str = "rbd"
    stated: CephPoolSection = field(default_factory=CephPoolSection)
    where: tuple[str, ...] = ()
    """The path of the pool's settings in the topology file, or an empty tuple if there are none."""
    small: bool = False
    """Whether the pool only ever holds a small amount of data."""
    marked: bool = False
    """Whether meshctl records in Ceph that it created the pool.

    The record lets meshctl recognise the pool after the pool has been deleted from the topology.
    """

    @property
    def placed(self) -> bool:
        """Whether the topology configures a device class or a failure domain for the pool."""
        return bool(self.stated.device_class or self.stated.failure_domain)

    def beside(self, name: str) -> "Pool":
        """Return a pool called `name` with the same device class and failure domain as this pool."""
        same = {"device_class": self.stated.device_class, "failure_domain": self.stated.failure_domain}
        return Pool(name, self.application, CephPoolSection().model_copy(update=same))


def pools(topology: Topology) -> tuple[Pool, ...]:
    """Return all Ceph pools of the topology, starting with the default pool of Incus."""
    of_files = (pool for name in topology.ceph.filesystems for pool in filesystem_pools(topology, name))
    return (*rbd_pools(topology), *of_files, *gateway_pools(topology))


def rbd_pools(topology: Topology) -> tuple[Pool, ...]:
    """Return the pools for RBD images."""
    ceph = topology.ceph
    names = dict.fromkeys([ceph.pool, *ceph.pools])
    return tuple(
        Pool(
            name,
            "rbd",
            ceph.pools.get(name, CephPoolSection()),
            ("ceph", "pools", name) if name in ceph.pools else (),
            marked=name != ceph.pool,
        )
        for name in names
    )


def filesystem_pools(topology: Topology, name: str) -> tuple[Pool, Pool]:
    """Return the metadata pool and the data pool of a CephFS file system."""
    filesystem, where = topology.ceph.filesystems[name], ("ceph", "filesystems", name)
    defaults = filesystem_names(name)
    metadata, data = filesystem.metadata.pool or defaults[0], filesystem.data.pool or defaults[1]
    return (
        Pool(metadata, "cephfs", filesystem.metadata, (*where, "metadata"), small=True, marked=True),
        Pool(data, "cephfs", filesystem.data, (*where, "data"), marked=True),
    )


def filesystem_names(name: str) -> tuple[str, str]:
    """Return Ceph's default names for the metadata pool and the data pool of a file system."""
    return f"cephfs.{name}.meta", f"cephfs.{name}.data"


def gateway_pools(topology: Topology) -> tuple[Pool, ...]:
    """Return the pools for object storage, or an empty tuple if no gateway is configured."""
    gateway, where = topology.ceph.gateway, ("ceph", "gateway")
    if gateway is None:
        return ()
    small = (Pool(name, "rgw", gateway.metadata, (*where, "metadata"), small=True) for name in GATEWAY_METADATA_POOLS)
    return (Pool(BUCKETS, "rgw", gateway.data, (*where, "data"), marked=True), *small)


def disks(topology: Topology, pool: Pool) -> tuple[int, ...]:
    """Return the number of OSDs that the pool can use on each host, omitting hosts that have none.

    A disk with `device_class: auto` counts for every class.
    """
    fitting = {"auto", pool.stated.device_class}
    counts = (
        sum(disk.osds for disk in node.osd_disks if not pool.stated.device_class or disk.device_class in fitting)
        for node in topology.nodes
    )
    return tuple(count for count in counts if count)


def is_on_one_host(topology: Topology, pool: Pool) -> bool:
    """Return whether the pool has no configured failure domain, and all its OSDs, at least two, are in one host."""
    there = disks(topology, pool)
    return not pool.stated.failure_domain and len(there) == 1 and there[0] > 1


def copies_by_disk(topology: Topology, pool: Pool) -> bool:
    """Return whether a new pool puts its replicas on different OSDs instead of different hosts."""
    return pool.stated.failure_domain == "osd" or is_on_one_host(topology, pool)


def failure_domain_count(topology: Topology, pool: Pool) -> int:
    """Return the number of failure domains (hosts or OSDs) that are available to the pool."""
    there = disks(topology, pool)
    return sum(there) if copies_by_disk(topology, pool) else len(there)


def can_pair(topology: Topology, pool: Pool) -> bool:
    """Return whether the pool has exactly two hosts, and each can keep two replicas on different disks.

    Disks with several OSDs do not qualify, because CRUSH could choose two OSDs of the same disk.
    """
    there = disks(topology, pool)
    split = any(disk.osds > 1 for node in topology.nodes for disk in node.osd_disks)
    return 2 * len(there) == PAIRED_COPIES and min(there) > 1 and pool.stated.failure_domain != "osd" and not split


def is_paired(topology: Topology, pool: Pool) -> bool:
    """Return whether the pool is created with two replicas on each of two hosts."""
    return can_pair(topology, pool) and replicas(topology, pool) == PAIRED_COPIES


def configured_replicas(topology: Topology, pool: Pool) -> int | None:
    """Return the pool's configured number of replicas, or None if meshctl chooses the number."""
    return pool.stated.replicas or topology.ceph.replicas


def replicas(topology: Topology, pool: Pool) -> int:
    """Return the number of replicas with which the pool is created."""
    if has_witness(topology) and can_pair(topology, pool):
        return configured_replicas(topology, pool) or PAIRED_COPIES
    return configured_replicas(topology, pool) or max(1, min(MOST_COPIES, failure_domain_count(topology, pool)))
