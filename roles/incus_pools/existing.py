"""Convert existing Incus storage pools to topology entries, for `meshctl import`."""

import asyncio
from collections.abc import Collection, Iterator, Mapping
from typing import Any

from meshctl.contract.cluster import Cluster
from meshctl.contract.existing import Existing, Inventory, Omission, together
from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.services.incus import Resource, importable
from meshctl.services.incus.storagepools import endpoint_ca, wanted
from meshctl.services.incus.storagepools.sources import member_configs, source
from meshctl.topology.pools import MEMBERS_OWN

_PLACES = {"ceph": ("ceph.osd.pool_name", "source"), "cephfs": ("cephfs.path", "source")}
_DRIVERS = ("dir", "btrfs", "lvm", "zfs", "cephobject")
_USUAL = {"ceph.osd.pg_num": "32", "ceph.cluster_name": "ceph", "cephfs.cluster_name": "ceph"}
"""Incus' default values for pool settings."""
_CHOSEN = MEMBERS_OWN | _USUAL.keys() | {key for keys in _PLACES.values() for key in keys}
"""The settings that a pool has even if they were never configured."""


async def importable_pools(cluster: Cluster) -> Inventory:
    """Return the storage pools and pool settings that are not in the topology file."""
    topology, host = cluster.topology, cluster.leader
    pools = await incusapi.read(host, incusapi.POOLS, incusapi.pools)
    additional = await endpoint_ca.accepted_pools(host, topology)
    named = {one.name: {*one.config, *one.once} for one in (wanted.remote(topology), *additional)}
    named.setdefault(topology.incus.local_pool, set())
    beside = (
        importable.omitted_settings(f"the storage pool {name}", pools[name].config, known | _CHOSEN)
        for name, known in named.items()
        if name in pools
    )
    new = await asyncio.gather(*(_pool(host, pool) for name, pool in pools.items() if name not in named))
    return together([*new, *(Inventory(omitted=tuple(some)) for some in beside)])


async def _pool(host: Host, pool: Resource) -> Inventory:
    label = f"the storage pool {pool.name}"
    if pool.kind not in (*_PLACES, *_DRIVERS):
        return Inventory(omitted=(Omission(label, f"the topology does not support pools of type {pool.kind}"),))
    if pool.status != incusapi.CREATED:
        return Inventory(omitted=(Omission(label, f"it is {pool.status}"),))
    config = importable.user_settings(pool.config)
    members: dict[str, Mapping[str, str]] = {}
    if pool.kind in _PLACES:
        defaults = _USUAL | wanted.on_ceph(pool.kind)
        place = next((config[key] for key in _PLACES[pool.kind] if config.get(key)), "")
        section: dict[str, Any] = {pool.kind: place}
        config = {key: value for key, value in config.items() if key not in _PLACES[pool.kind]}
    else:
        defaults, section = {}, {"driver": pool.kind}
        members = await member_configs(host, pool)
        section |= importable.by_member({name: source(one) for name, one in members.items()}, "source")
        config |= _common_member_settings(pool.name, members)
    config = {key: value for key, value in config.items() if defaults.get(key) != value}
    if settings := importable.settings(importable.open_settings(config)):
        section["config"] = settings
    differing = _differing(label, members.values())
    omitted = (*differing, *importable.secrets(label, config), *importable.omitted_description(label, pool.description))
    return Inventory({("incus", "storage", pool.name): section}, omitted)


def _differing(thing: str, members: Collection[Mapping[str, str]]) -> Iterator[Omission]:
    for key in sorted(MEMBERS_OWN):
        if len({one.get(key) for one in members}) > 1:
            yield Omission(f"{key} of {thing}", "it differs between hosts, but the topology allows only one value")


def _common_member_settings(pool: str, members: Mapping[str, Mapping[str, str]]) -> dict[str, str]:
    """Return the non-default member-specific settings, other than the source, that are equal on all members."""
    first, *others = members.values()
    alike = {key: value for key, value in first.items() if all(one.get(key) == value for one in others)}
    usual = {"zfs.pool_name": pool, "lvm.vg_name": pool, "lvm.thinpool_name": "IncusThinPool"}
    return {key: value for key, value in alike.items() if key in MEMBERS_OWN and usual.get(key) != value}


EXISTING = Existing(look=importable_pools)
