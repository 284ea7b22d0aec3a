"""Lift the quotas and the primary affinities whose lines were deleted, unless the owner has changed them since."""

from collections.abc import Iterator

from meshctl.contract.cluster import Cluster
from meshctl.services.ceph import Command
from meshctl.topology import Topology
from meshctl.topology.cephpools import pools

from .changes import Change, Round, other_affinity
from .parse import Seen


def changes(cluster: Cluster, seen: Seen) -> Iterator[Change]:
    """Yield the changes back to Ceph's defaults."""
    quotas = {(pool.name, pool.stated.quota) for old in cluster.earlier for pool in pools(old) if pool.stated.quota}
    for name in (pool.name for pool in pools(cluster.topology) if pool.stated.quota is None):
        if name in seen.pools and (name, seen.pools[name].quota) in quotas:
            command: Command = {"prefix": "osd pool set-quota", "pool": name, "field": "max_bytes", "val": "0"}
            yield Change([(Round.SETTINGS, command)], f"pool {name} has no quota any more")
    configured = _classes(cluster.topology)
    for osd in (osd for osd in seen.devices if osd.affinity != 1 and osd.device_class not in configured):
        before = (old.ceph.classes for old in cluster.earlier if osd.device_class in _classes(old))
        if any(not list(other_affinity(classes, [osd])) for classes in before):
            command = {"prefix": "osd primary-affinity", "id": osd.id, "weight": 1.0}
            yield Change([(Round.SETTINGS, command)], f"osd.{osd.id} gets the default primary affinity again")


def _classes(topology: Topology) -> set[str]:
    return {name for name, one in topology.ceph.classes.items() if one.primary_affinity is not None}
