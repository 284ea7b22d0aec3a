"""Read Ceph's keys, and record which of them a rotation must replace."""

import errno
import hashlib
import json
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from typing import Any

from meshctl.contract.cluster import Cluster
from meshctl.errors import ParseError
from meshctl.services import ceph
from meshctl.services.ceph import key_types

RECORD = "meshctl/key-rotation"
"""The config-key with the checksums of the keys that a rotation replaces. It exists until the rotation is complete."""
ADMIN, INCUS, INTERIM = "client.admin", "client.incus", f"client.{key_types.INTERIM}"
_ELECTION = 120
_PENDING_KEYS = 17
"""The first release of Ceph in which a daemon can have two keys."""


@dataclass(frozen=True)
class Keys:
    """The keys and capabilities by entity, and the settings of the monitors."""

    secrets: Mapping[str, str] = field(repr=False)
    caps: Mapping[str, Mapping[str, str]]
    monmap: Mapping[str, Any]
    versions: Collection[str]
    record: Mapping[str, str]

    @property
    def best_type(self) -> str:
        """The best type of key that all daemons support."""
        has_new_type = "auth_allowed_ciphers" in self.monmap and len(self.versions) == 1
        return key_types.NEW if has_new_type else key_types.type_of(self.secrets[ADMIN])

    @property
    def can_rotate(self) -> bool:
        return bool(self.monmap["min_mon_release"] >= _PENDING_KEYS)

    @property
    def of_old_type(self) -> set[str]:
        return {entity for entity, key in self.secrets.items() if key_types.type_of(key) == key_types.OLD}

    @property
    def due(self) -> set[str]:
        """The entities that still have the key with which the rotation began."""
        return {entity for entity in self.secrets if self.record.get(entity) == self.checksum(entity)}

    def checksum(self, entity: str) -> str:
        return hashlib.sha256(self.secrets[entity].encode()).hexdigest()[:16]


async def read_keys(cluster: Cluster) -> Keys:
    commands = [{"prefix": prefix} for prefix in ("auth ls", "mon dump", "versions")]
    listing, monmap, versions, record = await ceph.ask(
        cluster.leader, *commands, {"prefix": "config-key get", "key": RECORD}, ok=(0, -errno.ENOENT)
    )
    try:
        entries = json.loads(listing.output)["auth_dump"]
        return Keys(
            {one["entity"]: one["key"] for one in entries},
            {one["entity"]: one["caps"] for one in entries},
            json.loads(monmap.output),
            json.loads(versions.output)["overall"],
            json.loads(record.output or "{}"),
        )
    except (ValueError, KeyError, TypeError):
        seen = "something else (not shown: it may hold a key)"
        raise ParseError(cluster.leader.name, listing.command, "the keys and the monitors' settings", seen) from None


async def record_due(cluster: Cluster, keys: Keys, entities: Collection[str]) -> None:
    """Add entities to the record. Those that an interrupted rotation has recorded keep their entries."""
    record = {**{entity: keys.checksum(entity) for entity in entities}, **keys.record}
    if record != keys.record:
        await ceph.keep(cluster.leader, RECORD, json.dumps(record).encode(), reason="a rotation of keys begins")


async def set_cipher(cluster: Cluster, keys: Keys, name: str) -> None:
    """Set one of the monitors' three settings for ciphers to the new type, if all daemons support it."""
    if keys.best_type == key_types.NEW and f'"{key_types.OLD}"' in json.dumps(keys.monmap[name]):
        # The change causes an election, which can outlast the timeout of `ceph.tell`.
        await cluster.leader.run(["ceph", "mon", "set", name, key_types.NEW], reason="the old type of key is insecure")
        await cluster.leader.until("the monitors' election", lambda: _absent_monitors(cluster), timeout=_ELECTION)


async def _absent_monitors(cluster: Cluster) -> str:
    """Name the monitors outside the quorum. The command itself waits while there is no quorum."""
    result = await cluster.leader.query(["ceph", "quorum_status", "--format=json"], timeout=_ELECTION)
    absent = {node.name for node in cluster.topology.voters} - set(json.loads(result.stdout)["quorum_names"])
    return ", ".join(f"{name} is not in the quorum" for name in sorted(absent))
