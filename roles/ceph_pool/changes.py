"""Compute and describe the changes that make pools, CRUSH rules and primary affinities match the topology."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from enum import IntEnum

from meshctl.contract.cluster import Cluster
from meshctl.services.ceph import Command
from meshctl.topology import Topology
from meshctl.topology.cephpools import Pool, disks, pools, replicas
from meshctl.topology.storage import ClassSection, DeviceClass

from . import copies, settings
from .parse import MARK, PAIRED, Device, Placement, PoolState, Rule

MGR_POOL = ".mgr"
"""The name of the Ceph manager's pool, which meshctl creates in advance.

The manager would not create the pool until 2 s after the last OSD came up, so Ceph would reach HEALTH_OK later.
"""

PG_NUM = 32
"""The default number of placement groups for a new pool.

The number equals the autoscaler's minimum, so the autoscaler does not resize the pool while it is empty.
"""

PG_FEW = 8
"""The number of placement groups for each of the six small gateway pools (rgw_rados_pool_pg_num_min)."""

PG_PER_OSD = 100
"""The autoscaler's target number of placement group copies per OSD (mon_target_pg_per_osd)."""
PG_LIMIT = 128
"""The maximum number of placement groups for a new pool.

Before any OSD exists, the monitors reject a pool with over 750 placement group copies (OSDMonitor::check_pg_num).
"""

_SAME = 0.001
"""The tolerance for comparing primary affinities, which Ceph rounds to a multiple of 1/65536."""


class Round(IntEnum):
    """The batches in which pool commands are sent to Ceph. Each batch is sent after the previous batch finishes."""

    RULES = 0
    UNPAIRING = 1
    """The batch that replaces the rule for two copies per host. With a lower `size`, it could use a single host."""
    POOLS = 2
    SETTINGS = 3
    """The batch for pool settings. It comes after `size` is set, because Ceph rejects a `min_size` above `size`."""
    APPLICATIONS = 4
    MARKS = 5


@dataclass(frozen=True, slots=True)
class Change:
    """A planned change to Ceph, with its commands and a description.

    Each command is paired with the batch (`Round`) in which it is sent. `copies` is the number of copies of the pool's
    data that Ceph must move as a result.
    """

    commands: Sequence[tuple[Round, Command]]
    description: str = ""
    pool: Pool | None = None
    copies: int = 0


def rounds(changes: Sequence[Change]) -> list[list[Command]]:
    """Group the commands of all changes into batches, in the order in which they must be sent to Ceph."""
    return [[command for one in changes for when, command in one.commands if when is now] for now in Round]


def pool_changes(topology: Topology, pool: Pool, every: Sequence[Pool], seen: PoolState) -> Iterator[Change]:
    """Yield the changes that create a pool or correct its settings."""
    current = seen.pools.get(pool.name)
    wanted = copies.wanted_pool(topology, pool, current)
    if current is None:
        text = f"there is no pool '{pool.name}'" if pool.marked else ""
        yield Change([(Round.POOLS, _creation(topology, pool, every, seen.rules))], text)
        # By default, Ceph's min_size is half of the copies, rounded up.
        current = replace(wanted, min_size=wanted.size - wanted.size // 2, applications=frozenset())
        if pool.marked:
            mark = {"prefix": "osd pool application set", "pool": pool.name, "app": pool.application, "key": MARK}
            yield Change([(Round.MARKS, {**mark, "value": "topology"})])
        others = [one for one in settings.differences(pool, current, wanted, seen.rules) if not one.moves]
    else:
        others = list(settings.differences(pool, current, wanted, seen.rules))
    size, least = copies.resize_commands(pool.name, current, wanted)
    commands = [*((Round.POOLS, one) for one in size), *((Round.SETTINGS, one) for one in least)]
    if commands:
        text = copies.describe_resize(pool.name, current, wanted) if pool.name in seen.pools else ""
        yield Change(commands, text, pool, max(0, wanted.size - current.size))
    for one in others:
        text = str(one) if pool.name in seen.pools else ""
        batch = Round.UNPAIRING if current.paired and not wanted.paired else Round.SETTINGS
        yield Change([(batch, one.command)], text, pool, wanted.size if one.moves else 0)
    for application in sorted(wanted.applications - current.applications):
        yield Change([(Round.APPLICATIONS, _enable_application(pool.name, application))])


def rule_changes(missing: Sequence[Placement]) -> Iterator[Change]:
    """Yield the changes that create the missing CRUSH rules, except those that `pairing.py` creates."""
    for one in (one for one in missing if one.domain != PAIRED):
        rule: Command = {"prefix": "osd crush rule create-replicated", "name": one.rule, "root": "default"}
        of_class = {"class": one.device_class} if one.device_class else {}
        yield Change([(Round.RULES, {**rule, "type": one.bucket_type, **of_class})])


def affinity_changes(classes: Mapping[DeviceClass, ClassSection], devices: Sequence[Device]) -> Iterator[Change]:
    """Yield the changes that give OSDs the primary affinity of their device class."""
    for osd, share in wrong_affinities(classes, devices):
        command: Command = {"prefix": "osd primary-affinity", "id": osd.id, "weight": share}
        text = f"osd.{osd.id} ({osd.device_class}) gets the primary affinity {share:g} instead of {osd.affinity:g}"
        yield Change([(Round.SETTINGS, command)], text)


def wrong_affinities(
    classes: Mapping[DeviceClass, ClassSection], devices: Sequence[Device]
) -> Iterator[tuple[Device, float]]:
    """Yield each OSD whose primary affinity differs from the value configured for its class, with that value."""
    shares = {str(name): section.primary_affinity for name, section in classes.items()}
    for osd in devices:
        share = shares.get(osd.device_class)
        if share is not None and abs(share - osd.affinity) > _SAME:
            yield osd, share


def _creation(topology: Topology, pool: Pool, every: Sequence[Pool], rules: Mapping[str, Rule]) -> Command:
    wanted = copies.wanted_pool(topology, pool, None)
    command: Command = {"prefix": "osd pool create", "pool": pool.name, "pool_type": "replicated", "size": wanted.size}
    if pool.name.startswith("."):  # without this flag, Ceph reports success but creates no pool
        command = {**command, "yes_i_really_mean_it": True}
    if placement := settings.placement(pool, None, wanted):
        command = {**command, "rule": settings.rule_name(placement, rules)}
    if pool.name == MGR_POOL:  # the same values as in MgrModule.create_mgr_pool
        return {**command, "pg_num": 1, "pg_num_min": 1, "pg_num_max": PG_NUM}
    return {**command, **_groups(topology, pool, every)}


def _groups(topology: Topology, pool: Pool, every: Sequence[Pool]) -> Command:
    """Return the placement group options for a new pool.

    If the hosts have several disks each, the pool is created with the number of placement groups that it will need when
    it is full.
    """
    if pool.small and pool.application == "rgw":
        return {"pg_num": PG_FEW, "pg_num_min": PG_FEW}
    disk_counts, bulk = disks(topology, pool), pool.stated.bulk
    if not (bulk_by_default(topology, pool) if bulk is None else bulk):
        return {"pg_num": PG_NUM}
    sharing = sum(1 for other in every if not (other.small or other.name == MGR_POOL) and _share_disks(pool, other))
    full = max(1, PG_PER_OSD * sum(disk_counts) // replicas(topology, pool) // sharing)
    return {"pg_num": min(PG_LIMIT, 1 << full.bit_length() - 1), "bulk": True}


def bulk_by_default(topology: Topology, pool: Pool) -> bool:
    """Return whether a new pool gets the `bulk` flag by default."""
    disk_counts = disks(topology, pool)
    return sum(disk_counts) > len(disk_counts) and not pool.small


def _share_disks(pool: Pool, other: Pool) -> bool:
    one, two = pool.stated.device_class, other.stated.device_class
    return one == two or not one or not two


def _enable_application(name: str, application: str) -> Command:
    """Return the command that enables an application on a pool.

    `rbd pool init` is not used for this, because it also writes an object and would block until the pool is active.
    """
    return {"prefix": "osd pool application enable", "pool": name, "app": application, "yes_i_really_mean_it": True}


def reset_deleted_settings(cluster: Cluster, seen: PoolState) -> Iterator[Change]:
    """Yield the changes that reset quotas and primary affinities which were deleted from the topology.

    Values that the operator has changed in the meantime are kept.
    """
    quotas = {(pool.name, pool.stated.quota) for old in cluster.earlier for pool in pools(old) if pool.stated.quota}
    for name in (pool.name for pool in pools(cluster.topology) if pool.stated.quota is None):
        if name in seen.pools and (name, seen.pools[name].quota) in quotas:
            command: Command = {"prefix": "osd pool set-quota", "pool": name, "field": "max_bytes", "val": "0"}
            yield Change([(Round.SETTINGS, command)], f"pool '{name}' no longer has a quota")
    configured = _classes(cluster.topology)
    for osd in (osd for osd in seen.devices if osd.affinity != 1 and osd.device_class not in configured):
        before = (old.ceph.classes for old in cluster.earlier if osd.device_class in _classes(old))
        if any(not list(wrong_affinities(classes, [osd])) for classes in before):
            command = {"prefix": "osd primary-affinity", "id": osd.id, "weight": 1.0}
            yield Change([(Round.SETTINGS, command)], f"osd.{osd.id} gets the default primary affinity again")


def _classes(topology: Topology) -> set[str]:
    return {name for name, one in topology.ceph.classes.items() if one.primary_affinity is not None}
