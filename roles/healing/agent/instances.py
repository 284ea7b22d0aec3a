"""Instances with their profiles applied, from Incus' database: which may start on another host, and on which."""

from collections import Counter
from collections.abc import Collection, Iterable
from dataclasses import dataclass, field
from urllib.parse import quote, urlencode

from meshctl.services.onhost import Daemons

START = 120
"""Seconds for an instance to move, or to start."""

_NONE, _NIC, _DISK, _TPM = 0, 1, 2, 10
"""Types of devices (internal/server/db/cluster/devices.go)."""

_INSTANCES = """SELECT i.id, i.name, p.name, n.name FROM instances i
JOIN projects p ON p.id = i.project_id JOIN nodes n ON n.id = i.node_id ORDER BY i.name"""
_CONFIG = """SELECT instance_id, key, value FROM (
SELECT instance_id, key, value, apply_order FROM instances_profiles JOIN profiles_config USING (profile_id)
UNION ALL SELECT instance_id, key, value, 1000000 FROM instances_config)
WHERE key LIKE 'boot.%' OR key LIKE '%cluster.%' OR key IN ('volatile.last_state.power', 'volatile.evacuate.origin')
ORDER BY apply_order"""
_DEVICES = """SELECT instance_id, name, type, COALESCE(key, ''), COALESCE(value, '') FROM (
SELECT instance_id, name, type, key, value, apply_order FROM instances_profiles
JOIN profiles_devices d USING (profile_id)
LEFT JOIN profiles_devices_config ON profile_device_id = d.id AND key IN ('pool', 'network', 'source')
UNION ALL SELECT instance_id, name, type, key, value, 1000000 FROM instances_devices d
LEFT JOIN instances_devices_config ON instance_device_id = d.id AND key IN ('pool', 'network', 'source'))
ORDER BY apply_order, key = 'pool'"""
_POOLS = "SELECT name FROM storage_pools WHERE driver IN ('ceph', 'cephfs')"
_GROUPS = """SELECT g.name, n.name FROM nodes_cluster_groups
JOIN cluster_groups g ON g.id = group_id JOIN nodes n ON n.id = node_id"""


@dataclass
class Instance:
    """`devices`: type, and the key with its value that says what it is connected to."""

    id: int
    name: str
    project: str
    member: str
    config: dict[str, str] = field(default_factory=dict)
    devices: dict[str, tuple[int, str, str]] = field(default_factory=dict)

    def __str__(self) -> str:
        return f"{self.name} ({self.project})"

    def path(self, what: str = "", **query: str) -> str:
        """Its address in the API."""
        return f"/1.0/instances/{quote(self.name)}{what}?{urlencode({'project': self.project, **query})}"

    @property
    def ran(self) -> bool:
        """Whether it was running when its host was last heard of."""
        return self.config.get("volatile.last_state.power") == "RUNNING"

    def start(self, daemons: Daemons) -> None:
        """Where it is, unless it runs."""
        if daemons.incus("GET", self.path(), seconds=START)["status"] == "Stopped":
            daemons.incus("PUT", self.path("/state"), {"action": "start"}, START)

    def number(self, key: str) -> int:
        """A setting that is 0 unless stated."""
        return int(self.config.get(key) or 0)


@dataclass(frozen=True)
class Inventory:
    """All instances in the order in which they start, the pools on Ceph, and pairs of cluster group and member."""

    instances: list[Instance]
    pools: Collection[str]
    groups: Collection[tuple[str, str]]

    def movable(self, member: str) -> list[Instance]:
        """Those that ran there, and need nothing of that host."""
        return [one for one in self.instances if one.member == member and one.ran and self._moves(one)]

    def _moves(self, one: Instance) -> bool:
        """By the rules of an evacuation, but without copying: the host's own pools are out of reach."""
        if any(key == "pool" and value not in self.pools for _, key, value in one.devices.values()):
            return False
        mode = one.config.get("cluster.evacuate") or "auto"
        return all(_portable(*device) for device in one.devices.values()) if mode == "auto" else "migrate" in mode

    def targets(self, one: Instance, members: Iterable[str]) -> list[str]:
        """Those in the group that it was launched in, the one with the fewest instances first."""
        group, load = one.config.get("volatile.cluster.group"), Counter(other.member for other in self.instances)
        return sorted((name for name in members if not group or (group, name) in self.groups), key=load.__getitem__)


def _portable(kind: int, key: str, value: str) -> bool:
    if kind == _DISK:
        return key == "pool" or value in {"cloud-init:config", "agent:config"}
    return key == "network" if kind == _NIC else kind in {_NONE, _TPM}


def inventory(daemons: Daemons) -> Inventory:
    """As it is now."""
    config, devices, listed, pools, groups = daemons.sql(_CONFIG, _DEVICES, _INSTANCES, _POOLS, _GROUPS)
    found = {row[0]: Instance(*row) for row in listed}
    for number, key, value in config:
        if number in found:
            found[number].config[key] = value
    for number, name, kind, key, value in devices:
        if number in found:
            found[number].devices[name] = (kind, key, value)
    ordered = sorted(found.values(), key=lambda one: -one.number("boot.autostart.priority"))
    return Inventory(ordered, {name for (name,) in pools}, {(group, name) for group, name in groups})
