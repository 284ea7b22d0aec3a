"""The members and instances of the cluster, with profiles applied, as read from the Incus database."""

import json
import shlex
from collections import defaultdict
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any
from urllib.parse import quote, urlencode

from . import capacity, keys, marks
from .capacity import ALL_OVN_NETWORKS, GIB, MIB, Capacity

VM_MEMORY = GIB
"""The memory that Incus gives a virtual machine without `limits.memory`."""
CONTAINER_MEMORY = 64 * MIB
"""The memory assumed for a container without `limits.memory` until its usage has been measured."""

NONE, NIC, DISK, TPM = 0, 1, 2, 10
"""The device type codes in the Incus database (internal/server/db/cluster/devices.go)."""

TRUE = frozenset({"true", "1", "yes", "on"})


@dataclass
class Device:
    """A device of an instance, with the settings that say what it is connected to."""

    kind: int
    settings: dict[str, str] = field(default_factory=dict)


@dataclass(frozen=True)
class Observation:
    """Whether an instance has processes on a member, according to evidence that a tenant cannot write."""

    member: str
    has_processes: bool


@dataclass
class Instance:
    """A container or a virtual machine. `config` has only the keys that affect placement and migration."""

    id: int
    name: str
    project: str
    member: str
    is_vm: bool = False
    ephemeral: bool = False
    backup: str = ""
    """One of the instance's backup records, as INSTANCE/NAME. Incus does not move an instance that has a backup."""
    config: dict[str, str] = field(default_factory=dict)
    devices: dict[str, Device] = field(default_factory=dict)
    running: bool = False
    """Whether the instance is running, according to the last state that its host reported."""
    memory: int = 0
    """The memory that the instance needs while it runs, in bytes."""
    restricted: bool = False
    """Whether the instance's project is restricted. A tenant can then set its power state and every `user.*` key."""
    last_start: int = 0
    """The time of the last start of a tenant's instance, or 0."""
    observation: Observation | None = None
    """What the host knows about a tenant's instance. It no longer applies once the instance has another member."""

    def __str__(self) -> str:
        return self.name if self.project == "default" else f"{self.project}/{self.name}"

    @property
    def directory(self) -> str:
        """The name of the instance's directory, volume and cgroup."""
        return self.name if self.project == "default" else f"{self.project}_{self.name}"

    @property
    def origin(self) -> str:
        """The member from which the instance was evacuated and to which it will return, or ""."""
        return self.config.get(marks.INCUS_ORIGIN) or self.config.get(marks.ORIGIN, "")

    @property
    def trusted_origin(self) -> str:
        """The origin, unless a tenant may have written it. Incus rejects a tenant's `volatile.evacuate.origin`."""
        return self.config.get(marks.INCUS_ORIGIN, "") if self.restricted else self.origin

    @property
    def tenant(self) -> str:
        """The instance's project if it is restricted, or "" for all the owner's instances."""
        return self.project if self.restricted else ""

    @property
    def takes_memory(self) -> bool:
        """Whether the instance's memory counts on its member. A tenant's keys alone do not reserve memory."""
        if self.observation and self.observation.member == self.member:
            return self.observation.has_processes
        return self.should_run

    @property
    def should_run(self) -> bool:
        """Whether the instance is running, or meshctl stopped it and has yet to start it again."""
        return self.running or self.config.get(marks.START) == marks.PENDING

    @property
    def autostarts(self) -> bool:
        """Whether Incus starts the instance at boot if it was running before."""
        return keys.follows_last_state(self.config.get("boot.autostart", "")) or self.enabled("boot.autostart")

    @property
    def resumes(self) -> bool:
        """Whether the instance should be started if it is found stopped.

        This applies to an instance that meshctl or an Incus evacuation has stopped temporarily.
        """
        recorded = self.config.get(marks.POWER) == "RUNNING"
        return self.config.get(marks.START) == marks.PENDING or (recorded and self.autostarts)

    @property
    def runs_an_osd(self) -> bool:
        """Whether the instance is an OSD virtual machine (role ceph_vm), which stops and starts together with Ceph."""
        is_marked = self.project == "default" and marks.MANAGED in self.config
        return self.is_vm and is_marked and self.name.startswith("osd-")

    @property
    def root_pool(self) -> str:
        """The storage pool of the instance's root disk."""
        disks = (one.settings for one in self.devices.values() if one.kind == DISK)
        return next((one.get("pool", "") for one in disks if one.get("path") == "/"), "")

    def path(self, what: str = "", **query: str) -> str:
        """Return the API path of the instance."""
        return f"/1.0/instances/{quote(self.name)}{what}?{urlencode({'project': self.project, **query})}"

    def command(self, verb: str, *arguments: str) -> str:
        """Return an `incus` command line for this instance, to be shown to the operator."""
        project = [] if self.project == "default" else ["--project", self.project]
        return shlex.join(["incus", *verb.split(), self.name, *arguments, *project])

    def number(self, key: str, default: int = 0) -> int:
        """Return a numeric setting, within the bounds of `keys.py`."""
        return keys.number(key, self.config.get(key, ""), default)

    def mac_address(self, nic: str) -> str:
        """Return the MAC address that Incus has recorded for a NIC, or "" if the key holds anything else."""
        return keys.mac_address(self.config.get(f"volatile.{nic}.hwaddr", ""))

    def enabled(self, key: str) -> bool:
        """Return a boolean setting that is off by default."""
        return self.config.get(key, "").lower() in TRUE


@dataclass
class Member:
    """A member of the Incus cluster."""

    name: str
    in_service: bool = True
    """Whether the member is in service, that is, not evacuated by an operator or by healing."""
    online: bool = True
    capacity: Capacity | None = None
    """The member's capacity, or None until the host has published it."""
    scheduler: str = "all"
    groups: frozenset[str] = frozenset()

    @property
    def serves(self) -> bool:
        """Whether instances may start on this member."""
        return self.online and self.in_service

    @property
    def ready(self) -> bool:
        """Whether the member has what the start of an instance needs, as far as it has published."""
        return self.capacity is None or self.capacity.ready


@dataclass
class Inventory:
    """All instances in start order, with the members and settings that determine where they may run."""

    instances: list[Instance]
    members: dict[str, Member]
    drivers: Mapping[str, str] = field(default_factory=dict)
    """The driver of each storage pool."""
    allowed_groups: Mapping[str, frozenset[str]] = field(default_factory=dict)
    """The cluster groups that each restricted project may use."""
    apart: Sequence[Collection[str]] = ()
    """Groups of instances, as PROJECT/NAME, that should not share a host."""
    ovn_networks: Collection[tuple[str, str]] = ()
    """The project and the name of each OVN network."""
    multiple_hosts: Collection[tuple[str, str]] = ()
    """The project and the name of each volume that several hosts may attach, because it has no file system."""
    single_images: Collection[tuple[str, str]] = ()
    """The member and the short fingerprint of each image whose file no other member has."""

    @cached_property
    def _volume_users(self) -> dict[tuple[str, str, str], set[int]]:
        """The IDs of the instances that share each RBD volume. Incus keeps them on one host."""
        users: dict[tuple[str, str, str], set[int]] = defaultdict(set)
        for one in self.instances:
            for disk in (device.settings for device in one.devices.values()):
                pool, name = disk.get("pool", ""), disk.get("source", "").partition("/")[0]
                is_free = any((project, name) in self.multiple_hosts for project in (one.project, "default"))
                if name and self.drivers.get(pool) == "ceph" and not is_free:
                    users[one.project, pool, name].add(one.id)
        return {volume: numbers for volume, numbers in users.items() if len(numbers) > 1}

    @cached_property
    def shared_volumes(self) -> dict[int, str]:
        """By instance ID, an RBD volume that another instance has too."""
        return {number: name for (*_, name), numbers in self._volume_users.items() for number in numbers}

    def with_companions(self, one: Instance) -> list[Instance]:
        """Return an instance, followed by all that shared volumes keep on its host, directly or through others."""
        if one.id not in self.shared_volumes:
            return [one]
        group: set[int] = set()
        grown = {one.id}
        while grown != group:
            group = grown
            grown = group.union(*(users for users in self._volume_users.values() if users & group))
        return [one, *(other for other in self.instances if other.id in group and other.id != one.id)]

    def on(self, member: str) -> list[Instance]:
        """Return the instances that are located on a member."""
        return [one for one in self.instances if one.member == member]

    def on_ceph(self, pool: str) -> bool:
        """Return whether a storage pool is on Ceph, so that all members share its volumes."""
        return self.drivers.get(pool) in {"ceph", "cephfs"}

    def ovn_network(self, one: Instance, device: Device) -> tuple[str, str] | None:
        """Return the project and the name of the OVN network to which a device connects the instance, if any."""
        visible = ((project, device.settings.get("network", "")) for project in (one.project, "default"))
        return next((each for each in visible if device.kind == NIC and each in self.ovn_networks), None)

    def uses_network(self, one: Instance, names: Collection[str]) -> bool:
        """Return whether an instance has a NIC in one of the networks, which are named as in `Capacity.cut_off`."""
        nics = (device for device in one.devices.values() if device.kind == NIC)
        used = (ALL_OVN_NETWORKS if self.ovn_network(one, nic) else nic.settings.get("network") for nic in nics)
        return any(name in names for name in used)

    def is_cut_off(self, one: Instance, member: str) -> bool:
        """Return whether a member has published that it lacks one of an instance's networks."""
        published = self.members[member].capacity
        return published is not None and self.uses_network(one, published.cut_off)

    def neighbours_to_avoid(self, one: Instance, member: str) -> list[Instance]:
        """Return a member's instances that should not share a host with the given instance (`incus.keep_apart`)."""
        names = {name for group in self.apart if f"{one.project}/{one.name}" in group for name in group}
        others = (other for other in self.on(member) if other.id != one.id and other.should_run) if names else ()
        return [other for other in others if f"{other.project}/{other.name}" in names]


def inventory(results: Sequence[Sequence[Any]]) -> Inventory:
    """Build the inventory from the rows of `database.INVENTORY`."""
    config, devices, listed, servers, settings = results
    instances = {row[0]: Instance(row[0], row[1], row[2], row[3], bool(row[4]), bool(row[5]), row[6]) for row in listed}
    for number, key, value in config:
        if number in instances:
            instances[number].config[key] = value
    _apply_devices(instances, devices)
    members = {row[0]: _member(*row) for row in servers}
    tenants = {int(number): int(last_start) for kind, number, last_start in settings if kind == "tenant"}
    for one in instances.values():
        one.running = one.config.get(marks.POWER) == "RUNNING"
        if one.id in tenants:
            one.restricted, one.last_start = True, max(0, tenants[one.id])
            one.observation = _observation(one, members.get(one.member))
        one.memory = _memory(one, members)
    return Inventory(
        sorted(instances.values(), key=lambda one: -one.number("boot.autostart.priority")),
        members,
        {name: value for kind, name, value in settings if kind == "pool"},
        {name: _names(value) for kind, name, value in settings if kind == "project"},
        next((json.loads(value) for kind, _, value in settings if kind == "config"), ()),
        {(project, name) for kind, project, name in settings if kind == "ovn"},
        {(project, name) for kind, project, name in settings if kind == "volume"},
        {(member, fingerprint) for kind, member, fingerprint in settings if kind == "image"},
    )


def _apply_devices(instances: Mapping[int, Instance], rows: Sequence[Any]) -> None:
    """Add the devices to their instances. A device replaces any device of the same name from an earlier profile."""
    layers: dict[tuple[int, str, int], Device] = {}
    for number, name, kind, order, key, value in rows:
        if number in instances:
            device = instances[number].devices[name] = layers.setdefault((number, name, order), Device(kind))
            device.settings[key] = value


def _member(name: str, in_service: int, online: int, published: str, scheduler: str, groups: str) -> Member:  # noqa: PLR0917  (the columns)
    return Member(name, bool(in_service), bool(online), capacity.published(published), scheduler, _names(groups))


def _names(listed: str) -> frozenset[str]:
    return frozenset(name.strip() for name in listed.split(",")) - {""}


def _observation(one: Instance, member: Member | None) -> Observation | None:
    """Compare an instance with the processes that its host has published.

    The power state decides only if Incus has started the instance since the host looked.
    """
    if not (member and member.capacity):
        return None
    has_started_since = one.running and one.last_start > member.capacity.tenants_checked
    return Observation(member.name, has_started_since or one.directory in member.capacity.tenants_running)


def _memory(one: Instance, members: Mapping[str, Member]) -> int:
    """Return the memory that an instance needs, in bytes.

    A container rarely reaches its memory limit. The result for a container is therefore its measured usage, if a host
    has published a measurement. A tenant's container never counts with its limit, which the tenant can raise at will.
    """
    hosts = {name: member.capacity for name, member in members.items() if member.capacity}
    used = [host.used[one.directory] for host in hosts.values() if one.directory in host.used and not one.is_vm]
    total = hosts[one.member].total if one.member in hosts else 0
    limit = capacity.limit_in_bytes(one.config.get("limits.memory", ""), total)
    if one.restricted and not one.is_vm:
        limit = 0
    return max(used) if used else limit or (VM_MEMORY if one.is_vm else CONTAINER_MEMORY)
