"""Parse the output of facts.sh into typed facts about a host."""

import json
import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from meshctl.services.apt.distributions import os_release, version_of
from meshctl.services.ceph.fsid import fsid
from meshctl.services.disks import DiskFacts
from meshctl.services.disks.facts import Sections, of_sections, sections
from meshctl.services.network import lan_bond
from meshctl.services.network import nicnames as naming
from meshctl.services.parsing import parser


class FactsError(ValueError):
    """A section in the output of facts.sh is missing or cannot be parsed."""


@dataclass(frozen=True, slots=True)
class Nic:
    """A network interface. `max_mtu` is 0 if the driver does not report a limit."""

    name: str
    mac: str
    max_mtu: int
    addresses: tuple[str, ...]
    static: tuple[str, ...] = ()
    """The static addresses, which exclude DHCP leases and addresses that the kernel generated."""
    permanent: str = ""
    """The factory MAC address, if the NIC currently uses a different address, as it may in a bond."""
    altnames: tuple[str, ...] = ()
    """The alternative names of the interface."""
    kind: str = ""
    """The type of a virtual interface, such as `bridge`, `bond` or `vlan`."""
    mtu: int = 0
    subnets: tuple[str, ...] = ()
    """All addresses with their prefix lengths."""


@dataclass(frozen=True, slots=True)
class Space:
    """A file system with its total size and the space that is available to daemons, in bytes."""

    mount: str
    size: int
    free: int


@dataclass(frozen=True, slots=True)
class HostFacts:
    """The facts that preflight collects from one host. Times are Unix timestamps, and memory is in bytes."""

    clock_start: float
    clock_end: float
    uid: int
    os_id: str
    os_version: str
    os_title: str
    architecture: str
    cpu: frozenset[str]
    """The instruction sets that Ceph needs and that the CPU supports."""
    machine_id: str
    boot_id: str
    hostname: str
    hostname_paths: tuple[str, ...]
    """The paths at which other software stores data that depends on the hostname."""
    proxmox: bool
    memory: int
    spaces: tuple[Space, ...]
    systemd: bool
    ssh_enabled: bool
    fsid: str | None
    nics: Mapping[str, Nic] | None
    """The network interfaces by name, or None if the host has no `ip` command."""
    ours: frozenset[str]
    """The addresses in the network files that meshctl has written on this host, including those from earlier runs."""
    disks: Mapping[str, DiskFacts]
    known: Mapping[str, str] = field(default_factory=dict)
    """The MAC addresses of the mesh NICs, keyed by the names that the NICs had at the last bootstrap."""
    reached: str = ""
    """The IP address on which the host accepted meshctl's SSH connection, or "" if it is unknown."""
    bond: lan_bond.CreatedBond | None = None
    """The bond that meshctl has created on the management NIC."""


@parser
def host_facts(output: str) -> HostFacts:
    """Parse the output of facts.sh. Raise FactsError if a section is missing or invalid."""
    found = sections(output)
    try:
        return _host_facts(found)
    except KeyError as error:
        (key,) = error.args
        raise FactsError(f"the section {' '.join(key).strip() if isinstance(key, tuple) else key}") from error
    except (ValueError, IndexError, TypeError) as error:
        raise FactsError(f"readable sections ({error})") from error


def _host_facts(found: Sections) -> HostFacts:
    release = os_release(found["os", ""])
    return HostFacts(
        clock_start=float(found["clock.start", ""]),
        clock_end=float(found["clock.end", ""]),
        uid=int(found["uid", ""]),
        os_id=release.get("ID", ""),
        os_version=version_of(release),
        os_title=release.get("PRETTY_NAME", "an unknown system"),
        architecture=found["architecture", ""],
        cpu=frozenset(found["cpu", ""].split()),
        machine_id=found["machine", ""],
        boot_id=found["boot", ""],
        hostname=found["hostname", ""],
        hostname_paths=tuple(found.get(("filed", ""), "").splitlines()),
        proxmox=bool(found.get(("proxmox", ""))),
        memory=int(found["memory", ""].split()[1]) * 1024,
        spaces=spaces(found["space", ""]),
        systemd="/run/systemd/system" in found["init", ""],
        ssh_enabled="enabled" in found["ssh", ""].split(),
        fsid=fsid(found["fsid", ""]),
        nics=nics(found["nics", ""]),
        ours=frozenset(re.findall(r"([0-9a-f.:]+)/[0-9]+$", found["ours", ""].replace(" ", "\n"), re.MULTILINE)),
        disks=of_sections(found),
        known=naming.recorded_macs(found.get(("known", ""), "")),
        reached=found.get(("reached", ""), ""),
        bond=lan_bond.record(found.get(("bond", ""), "")),
    )


@parser
def spaces(text: str) -> tuple[Space, ...]:
    """Parse the output of `df -Pk` into one entry for each file system."""
    rows = [line.split(None, 5) for line in text.splitlines()[1:]]
    found = {row[5]: Space(row[5], int(row[1]) * 1024, int(row[3]) * 1024) for row in rows}
    return tuple(found.values())


@parser
def nics(text: str) -> dict[str, Nic] | None:
    """Parse the output of `ip -j -d addr show`, or return None if it is empty."""
    if not text:
        return None
    return {link["ifname"]: _nic(link) for link in json.loads(text) if "ifname" in link}


def _nic(link: dict[str, Any]) -> Nic:
    return Nic(
        name=link["ifname"],
        mac=link.get("address", ""),
        max_mtu=int(link.get("max_mtu", 0)),
        addresses=tuple(entry["local"] for entry in link.get("addr_info", ()) if "local" in entry),
        static=tuple(
            f"{entry['local']}/{entry['prefixlen']}"
            for entry in link.get("addr_info", ())
            if entry.get("scope") == "global" and not entry.get("dynamic")
        ),
        mtu=int(link.get("mtu", 0)),
        subnets=tuple(f"{one['local']}/{one['prefixlen']}" for one in link.get("addr_info", ()) if "prefixlen" in one),
        permanent=link.get("permaddr", ""),
        altnames=tuple(link.get("altnames", ())),
        kind=str(link.get("linkinfo", {}).get("info_kind", "")),
    )
