"""Translate an entry of `incus.instances` into Incus options, devices and volumes."""

import hashlib
import json
from collections.abc import Iterator
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv6Address
from typing import Any

from meshctl.services.incus.virtualization import STATEFUL
from meshctl.topology import Topology
from meshctl.topology import instance_resources as resources
from meshctl.topology.acls import acls_of_nic
from meshctl.topology.instances import ISO, NETWORK_CONFIG, ROOT, USER_DATA, Entry, InstanceDisk, InstanceNic
from meshctl.topology.named_files import read_user_data
from meshctl.topology.networks import NetworkSection

from .hardware import device_against_migration

Json = Any
Settings = dict[str, str]
"""An instance's options, its device options as `DEVICE:OPTION`, and its profiles as the single value PROFILES."""

PROFILES = "profiles"
ACLS = "security.acls"
_WINDOWS = {"image.os": "Windows", "tpm:type": "tpm"}
WINDOWS_SIZES = {"limits.cpu": "2", "limits.memory": "4GiB", f"{ROOT}:size": "64GiB"}
"""The minimum of Windows 11, which a new machine gets unless its entry has other values."""


@dataclass(frozen=True, slots=True)
class Volume:
    """The custom volume behind an additional disk."""

    disk: str
    project: str
    pool: str
    name: str
    config: Settings
    """The configured size and snapshot options."""

    @property
    def path(self) -> str:
        """The API path of the volume."""
        return f"/1.0/storage-pools/{self.pool}/volumes/custom/{self.name}?project={self.project}"


def volumes(topology: Topology, entry: Entry) -> Iterator[Volume]:
    """Yield the volumes of an instance. Their names are unique, because instance names have no underscores."""
    for name, disk in entry.section.disks.items():
        if name != ROOT:
            pool = resources.volume_pool(topology, entry, disk)
            config = flatten({"size": disk.size, **disk.config}, {})
            yield Volume(name, entry.project, pool, f"{entry.name}_{name}", config)


def iso_volume(topology: Topology, entry: Entry) -> Volume | None:
    pool = resources.volume_pool(topology, entry, InstanceDisk())
    return Volume(ISO, entry.project, pool, f"{entry.name}_{ISO}", {}) if entry.section.iso else None


def flatten(config: Json, devices: Json) -> Settings:
    """Combine options and devices into one mapping, without the empty values."""
    options = {f"{name}:{key}": value for name, device in devices.items() for key, value in device.items()}
    return {key: str(value) for key, value in {**config, **options}.items() if value}


def wanted_settings(topology: Topology, entry: Entry) -> Settings:
    """Return the settings that an entry configures."""
    section = entry.section
    config = {USER_DATA: read_user_data(topology, entry), **section.options, **section.config}
    nics = {name: _nic(topology, entry, name) for name in section.networks}
    if resources.has_fixed_lan_address(topology, entry):
        ethernets = {name: _ethernet(topology, entry, name, nic["hwaddr"]) for name, nic in nics.items()}
        config[NETWORK_CONFIG] = json.dumps({"version": 2, "ethernets": ethernets})
    profiles = {} if section.profiles is None else {PROFILES: json.dumps(section.profiles)}
    derived = {STATEFUL: "false"} if device_against_migration(topology, entry) else {}
    derived |= _WINDOWS if section.windows else {}
    return derived | flatten(config, {**_disks(topology, entry), **nics, **section.devices}) | profiles


def _disks(topology: Topology, entry: Entry) -> Json:
    disks = entry.section.disks
    devices = {
        one.disk: {"type": "disk", "pool": one.pool, "source": one.name, "path": disks[one.disk].path}
        for one in volumes(topology, entry)
    }
    if root := disks.get(ROOT):
        devices[ROOT] = {"type": "disk", "path": "/", "pool": root.pool, "size": root.size}
    if iso := iso_volume(topology, entry):  # The firmware skips an empty disk, and must not wait for the network.
        devices[ROOT] = {"type": "disk", "path": "/", **devices.get(ROOT, {}), "boot.priority": "2"}
        devices[ISO] = {"type": "disk", "pool": iso.pool, "source": iso.name, "boot.priority": "1"}
    return devices


def _nic(topology: Topology, entry: Entry, name: str) -> Json:
    nic = entry.section.networks[name]
    device: Json = {"type": "nic", "network": nic.network, "hwaddr": nic.mac}
    device[ACLS] = ",".join(acls_of_nic(topology, entry, nic))
    if not resources.is_lan(topology, entry, nic.network):
        device |= {"ipv4.address": nic.address, "ipv6.address": nic.address6}
    for version in (4, 6):
        routes = (f"{one}/{one.max_prefixlen}" for one in nic.anycast if one.version == version)
        device[f"ipv{version}.routes.external"] = ",".join(routes)
    if resources.has_fixed_lan_address(topology, entry):  # cloud-init needs each name or MAC address.
        digest = hashlib.sha256(f"{topology.cluster}/{entry}/{name}".encode()).digest()
        device |= {"name": name, "hwaddr": nic.mac or f"02:{digest[:5].hex(':')}"}
    return device


def _ethernet(topology: Topology, entry: Entry, name: str, mac: str) -> Json:
    """Return cloud-init's configuration for one interface.

    A container's interface already has its name. It must not be matched by its MAC address, because netplan 0.106 and
    later compares the permanent address, which a veth device lacks.
    """
    nic = entry.section.networks[name]
    naming = {"match": {"macaddress": mac}, "set-name": name} if entry.section.is_vm else {}
    ethernet = {**naming, "dhcp4": True}
    if not (nic.addresses and resources.is_lan(topology, entry, nic.network)):
        return ethernet
    routers = resources.routers(topology, entry, nic.network)
    lengths = {4: 24, 6: 64} | {version: router.network.prefixlen for version, router in routers.items()}
    used = [routers[one.version] for one in nic.addresses if one.version in routers and routers[one.version].ip != one]
    if nic.router:  # The instance must not route through an address that it may hold itself.
        used = []
    return ethernet | {
        "dhcp4": not nic.address,
        "addresses": [f"{address}/{lengths[address.version]}" for address in nic.addresses],
        "routes": [{"to": str(one.network.supernet(new_prefix=0)), "via": str(one.ip)} for one in used],
        "nameservers": _name_servers(topology.incus.networks[nic.network], nic, [one.ip for one in used]),
    }


def _name_servers(network: NetworkSection, nic: InstanceNic, routers: list[IPv4Address | IPv6Address]) -> Json:
    """Return the DNS settings of an interface with a fixed address in the LAN.

    An instance that is one of the network's DNS servers does not get itself, because it must resolve names to install
    that server. Without another server, it gets the routers.
    """
    servers = [one for one in network.dns if one not in nic.addresses] or routers
    settings = {"addresses": list(map(str, servers))}
    if network.search:
        settings["search"] = network.search
    return settings
