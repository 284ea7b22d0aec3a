"""Describe existing pools, device classes and file systems as topology keys, for `meshctl import`."""

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Any, get_args

from meshctl.contract.cluster import Cluster
from meshctl.contract.existing import NO_KEY, Existing, Inventory, Omission, Path, together
from meshctl.services.ceph import FS_DUMP, survey
from meshctl.topology import Topology
from meshctl.topology.cephpools import BUCKETS, GATEWAY_METADATA_POOLS, Pool, filesystem_names, replicas
from meshctl.topology.sizes import bytes_of, exact_size
from meshctl.topology.storage import CephPoolSection, DeviceClass

from . import parse
from .changes import MGR_POOL, bulk_by_default
from .query import read_pools

_CLASSES: tuple[str, ...] = get_args(DeviceClass)
_DOMAINS = ("host", "osd")


async def existing(cluster: Cluster) -> Inventory:
    """Return the pools, file systems and device classes that the topology file does not list."""
    pools = read_pools(cluster.leader, devices=True)
    seen, (files,) = await asyncio.gather(pools, survey(cluster.leader, FS_DUMP))
    importer = _Importer(cluster.topology, seen)
    filesystems = files.read(parse.filesystems)
    cephfs_pools = {number for one in filesystems.values() for number in (one.metadata, *one.data)}
    return together(
        [
            *(importer.pool(name, pool) for name, pool in seen.pools.items() if pool.id not in cephfs_pools),
            *(importer.filesystem(name, one) for name, one in filesystems.items()),
            _classes(cluster.topology, seen.devices),
        ]
    )


@dataclass(frozen=True, slots=True)
class _Importer:
    topology: Topology
    seen: parse.PoolState

    def pool(self, name: str, current: parse.Pool) -> Inventory:
        """Return the topology keys for an RBD pool. The main Incus pool is listed only if it has custom settings."""
        first, thing = self.topology.ceph.pool, f"Ceph's pool {name}"
        if name in self.topology.ceph.pools or name == MGR_POOL:
            return Inventory()
        if name in {BUCKETS, *GATEWAY_METADATA_POOLS} and (self.topology.ceph.gateway or self._gateways_are_ours):
            return self._of_gateways(name, current)
        if "rbd" not in current.applications:
            used = ", ".join(sorted(current.applications)) or "no application"
            return Inventory(
                omitted=(Omission(thing, f"the pool is used for {used}, and the topology supports only RBD pools"),)
            )
        if current.erasure:
            return Inventory(
                omitted=(Omission(thing, "the pool is erasure-coded, and the topology supports only replicated pools"),)
            )
        section, omitted = self._section(Pool(name), current)
        if name == first and section.keys() & {"class", "failure_domain"} and current.rule != self._rule_of(MGR_POOL):
            omitted = [
                *omitted,
                Omission(
                    f"the disks of {thing}",
                    f"the manager's pool {MGR_POOL} uses different disks, "
                    "but meshctl keeps both pools on the same disks",
                ),
            ]
            section = {key: value for key, value in section.items() if key not in {"class", "failure_domain"}}
        omitted = [*omitted, *(Omission(f"{option} of {thing}", NO_KEY) for option in current.options)]
        keys: dict[Path, Any] = {("ceph", "pools", name): section} if section or name != first else {}
        return Inventory(keys, tuple(omitted))

    @property
    def _gateways_are_ours(self) -> bool:
        return BUCKETS in self.seen.pools and self.seen.pools[BUCKETS].marked

    def _of_gateways(self, name: str, current: parse.Pool) -> Inventory:
        """Return the topology keys for a pool of the object gateway.

        The topology has one entry for all metadata pools, so their settings are read from the first metadata pool.
        """
        part = {BUCKETS: "data", GATEWAY_METADATA_POOLS[0]: "metadata"}.get(name)
        if self.topology.ceph.gateway or not part:
            return Inventory()
        section, omitted = self._section(Pool(name, "rgw", small=name != BUCKETS), current)
        return Inventory({("ceph", "gateway", part): section} if section else {}, tuple(omitted))

    def filesystem(self, name: str, current: parse.Filesystem) -> Inventory:
        """Return the topology keys for a CephFS file system and its two pools."""
        if name in self.topology.ceph.filesystems:
            return Inventory()
        names = {pool.id: pool_name for pool_name, pool in self.seen.pools.items()}
        section: dict[str, Any] = {}
        omitted: list[Omission] = []
        for part, usual_name, number in zip(
            ("metadata", "data"), filesystem_names(name), (current.metadata, current.data[0]), strict=True
        ):
            pool = Pool(names[number], "cephfs", small=part == "metadata")
            settings, more = self._section(pool, self.seen.pools[pool.name])
            named = {"pool": pool.name} if pool.name != usual_name else {}
            section |= {part: named | settings} if named or settings else {}
            omitted += more
        section |= {} if current.snapshots else {"snapshots": False}
        additional = [names[number] for number in current.data[1:]]
        omitted += [Omission(f"the data pool {pool} of the file system {name}", NO_KEY) for pool in additional]
        return Inventory({("ceph", "filesystems", name): section}, tuple(omitted))

    def _section(self, pool: Pool, current: parse.Pool) -> tuple[dict[str, Any], list[Omission]]:
        """Return a pool's non-default settings as topology keys, and the settings that cannot be imported."""
        section, omitted = self._placement(pool.name, current)
        pool = replace(pool, stated=CephPoolSection.model_validate(section))
        if current.size != replicas(self.topology, pool):
            section["replicas"] = current.size
        if current.min_size != current.size - current.size // 2:
            section["min_size"] = current.min_size
        if current.bulk and not bulk_by_default(self.topology, pool):
            section["bulk"] = True
        if current.quota and current.quota % bytes_of("1MiB") == 0:
            section["quota"] = exact_size(current.quota)
        elif current.quota:
            why = "the topology supports only quotas in whole MiB"
            omitted.append(Omission(f"the quota of {current.quota} bytes of Ceph's pool {pool.name}", why))
        return section, omitted

    def _placement(self, name: str, current: parse.Pool) -> tuple[dict[str, Any], list[Omission]]:
        rule, placement = next((rule, one.placement) for rule, one in self.seen.rules.items() if one.id == current.rule)
        if placement and (current.paired or current.by_disk):  # The hosts and their disks imply these rules.
            placement = replace(placement, domain="host")
        if not placement or placement.domain not in _DOMAINS or placement.device_class not in {"", *_CLASSES}:
            why = (
                f"the topology supports only device classes ({', '.join(_CLASSES)}) and the failure domains 'host' and "
                "'osd'"
            )
            return {}, [Omission(f"the CRUSH rule {rule} of Ceph's pool {name}", why)]
        section = {"class": placement.device_class} if placement.device_class else {}
        return section | ({"failure_domain": "osd"} if placement.domain == "osd" else {}), []

    def _rule_of(self, name: str) -> int:
        return self.seen.pools[name].rule if name in self.seen.pools else -1


def _classes(topology: Topology, devices: Sequence[parse.Device]) -> Inventory:
    """Return the topology keys for primary affinities that all OSDs of a device class share."""
    if any(disk.primary_affinity is not None for node in topology.nodes for disk in node.disks):
        return Inventory()
    shares: dict[str, set[float]] = {}
    for osd in devices:
        shares.setdefault(osd.device_class, set()).add(round(osd.affinity, 3))
    keys: dict[Path, Any] = {}
    omitted = []
    for name, some in shares.items():
        if name in topology.ceph.classes or some == {1}:
            continue
        if len(some) == 1 and name in _CLASSES:
            keys["ceph", "classes", name] = {"primary_affinity": some.pop()}
        else:
            why = "the values differ; set `primary_affinity` for each disk"
            omitted.append(Omission(f"the primary affinities of OSDs of class {name or 'none'}", why))
    return Inventory(keys, tuple(omitted))


EXISTING = Existing(look=existing)
