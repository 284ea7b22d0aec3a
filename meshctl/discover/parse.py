"""Parse the output of facts.sh into typed host facts."""

import json
import re
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from meshctl.services.apt import distributions
from meshctl.services.apt.incus_series import series_in_listing
from meshctl.services.disks import DiskFacts, Speed
from meshctl.services.disks.facts import of_sections, sections
from meshctl.services.parsing import parser
from meshctl.topology.values import DISK_PATH


@dataclass(frozen=True, slots=True)
class Nic:
    """A NIC that can carry a cable. `driver` and `bus` (usually a PCI address) are empty for virtual NICs."""

    name: str
    mac: str
    driver: str
    bus: str
    max_mtu: int
    addresses: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Stacked:
    """A bridge, bond or VLAN with addresses, and the NICs that it is built on."""

    name: str
    addresses: tuple[str, ...]
    nics: frozenset[str]
    bridge: bool = False


@dataclass(frozen=True, slots=True)
class FoundDisk:
    """A discovered disk, with its properties, its persistent device path and whether it is removable."""

    facts: DiskFacts
    stable: str
    removable: bool
    speed: Speed | None = None
    """The disk's write speed, if it was measured."""
    sysfs: str = ""
    """The disk's directory in /sys/devices, whose path names the buses that lead to the disk."""


@dataclass(frozen=True, slots=True)
class HostFacts:
    """The hardware, operating system and networks of a host. `memory` is in bytes."""

    hostname: str
    os: str
    kernel: str
    architecture: str
    cpus: int
    cpu: str
    memory: int
    nics: tuple[Nic, ...]
    disks: tuple[FoundDisk, ...]
    stacked: tuple[Stacked, ...] = ()
    networks: tuple[str, ...] = ()
    """The destination prefixes in all of the host's routing tables, including Docker and VPN networks."""
    proxmox: bool = False
    reached: str = ""
    """The address on which the host accepted the SSH connection."""
    gateway: str = ""
    """The gateway of the host's default route."""
    wireless: frozenset[str] = frozenset()
    """The names of the Wi-Fi NICs."""
    incus: str = ""
    """The series of the installed Incus, or "" if the host has none."""
    installable_incus: tuple[str, ...] = ()
    """The series of Incus that meshctl can install on the host's release."""


@parser
def host_facts(output: str, ports: Collection[str] = ()) -> HostFacts:
    """Parse the output of facts.sh. `ports` lists the NICs that an existing topology uses for cables."""
    found = sections(output)
    links = json.loads(found["addresses", ""])
    devices = {name: rest for name, *rest in (line.split() for line in found["devices", ""].splitlines())}
    system = distributions.os_release(found["os", ""])
    release = distributions.find(system.get("ID", ""), distributions.version_of(system))
    return HostFacts(
        hostname=found["hostname", ""],
        os=system.get("PRETTY_NAME", "an unknown system"),
        kernel=found["kernel", ""],
        architecture=found["architecture", ""],
        cpus=int(found["cpus", ""]),
        cpu=found["cpu", ""],
        memory=int(found["memory", ""].split()[1]) * 1024,
        nics=_nics(links, devices, ports),
        disks=_disks(found),
        stacked=tuple(_stacked(links)),
        networks=_networks(found.get(("routes", ""), "")),
        proxmox=bool(found.get(("proxmox", ""))),
        reached=found.get(("reached", ""), ""),
        gateway=_gateway(found.get(("routes", ""), "")),
        wireless=frozenset(found.get(("wireless", ""), "").split()),
        incus=series_in_listing(found.get(("incus", ""), "")),
        installable_incus=release.incus_series if release else (),
    )


def _networks(routes: str) -> tuple[str, ...]:
    """Return the prefixes in the output of `ip -j route`, excluding host routes and the default route."""
    return tuple(dict.fromkeys(route["dst"] for route in json.loads(routes or "[]") if "/" in route.get("dst", "")))


def _gateway(routes: str) -> str:
    """Return the gateway of the default route with the lowest metric, or "" if there is none."""
    defaults = [route for route in json.loads(routes or "[]") if route.get("dst") == "default" and "gateway" in route]
    return str(min(defaults, key=lambda route: int(route.get("metric", 0)), default={"gateway": ""})["gateway"])


def _nics(links: list[dict[str, Any]], devices: Mapping[str, list[str]], ports: Collection[str]) -> tuple[Nic, ...]:
    """Return the physical NICs and the NICs listed in `ports`.

    A host without physical NICs, such as a container, also reports its veth interfaces that are not part of a bridge.
    If `ports` is not empty, a veth interface that it does not list is included only if the interface has an address.
    """
    ethernet = [link for link in links if link.get("link_type") == "ether"]
    wanted = [link for link in ethernet if link["ifname"] in {*devices, *ports}]
    pairs = [link for link in ethernet if link.get("linkinfo", {}).get("info_kind") == "veth" and "master" not in link]
    if ports:
        pairs = [link for link in pairs if any(a.get("scope") == "global" for a in link.get("addr_info", ()))]
    chosen = wanted if devices else [link for link in ethernet if link in wanted or link in pairs]
    return tuple(_nic(link, devices.get(link["ifname"], [])) for link in chosen)


def _nic(link: dict[str, Any], device: list[str]) -> Nic:
    driver, bus = device if len(device) == 2 else ("", "")  # noqa: PLR2004
    return Nic(link["ifname"], link["address"], driver, bus, int(link.get("max_mtu", 0)), _addresses(link))


def _stacked(links: list[dict[str, Any]]) -> Iterator[Stacked]:
    """Yield the bridges, bonds and VLANs that have addresses, each with its underlying NICs."""
    below: dict[str, set[str]] = {}
    for link in links:
        if link.get("linkinfo", {}).get("info_kind") == "vlan" and "link" in link:
            below.setdefault(link["ifname"], set()).add(link["link"])
        if "master" in link:
            below.setdefault(link["master"], set()).add(link["ifname"])
    for link in links:
        addresses = _addresses(link)
        if link["ifname"] in below and addresses:
            bridge = link.get("linkinfo", {}).get("info_kind") == "bridge"
            yield Stacked(link["ifname"], addresses, frozenset(_lowest(link["ifname"], below)), bridge)


def _lowest(name: str, below: Mapping[str, set[str]]) -> set[str]:
    return {one for part in below[name] for one in _lowest(part, below)} if name in below else {name}


def _addresses(link: dict[str, Any]) -> tuple[str, ...]:
    return tuple(entry["local"] for entry in link.get("addr_info", ()) if entry.get("scope") == "global")


def _disks(found: Mapping[tuple[str, str], str]) -> tuple[FoundDisk, ...]:
    """Return each disk once, together with a path that stays the same across reboots."""
    disks: dict[str, FoundDisk] = {}
    for path, facts in of_sections(found).items():
        stable, removable = stable_path(found["ids", path].split()) or path, found["removable", path] == "1"
        disks.setdefault(facts.real, FoundDisk(facts, stable, removable, sysfs=found.get(("sysfs", path), "")))
    return tuple(disks.values())


def stable_path(links: Collection[str]) -> str:
    """Return the shortest of a disk's links in /dev/disk/by-id that a topology accepts, or "" if there is none.

    udev allows more characters in these names than a topology does, such as `#`. Links that start with `wwn-` or
    `nvme-eui.` are the last choice, because they do not show the disk's model.
    """

    def preference(link: str) -> tuple[bool, int, str]:
        return link.rpartition("/")[2].startswith(("wwn-", "nvme-eui.")), len(link), link

    return min((link for link in links if re.fullmatch(DISK_PATH, link)), key=preference, default="")
