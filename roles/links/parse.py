"""Parse the output of `ip`, `grep` and `stat` for the links role."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from ipaddress import IPv4Interface, IPv6Interface, ip_interface
from pathlib import PurePosixPath
from typing import Any

from meshctl.services.parsing import parser

HAS = "# has: "
"""The prefix of the comment that lists a device's addresses in meshctl's network configuration files.

The script facts.sh of the preflight role also reads this comment.
"""


@dataclass(frozen=True, slots=True)
class Link:
    """The kernel's state of a network interface."""

    name: str
    index: int
    mtu: int
    up: bool
    carrier: bool
    addresses: frozenset[IPv4Interface | IPv6Interface]
    mac: str = ""
    master: str = ""
    """The bond or bridge that the interface belongs to."""
    tentative: bool = False
    """Whether the link-local addresses are unusable because duplicate address detection is running or failed."""


@parser
def links(text: str) -> dict[str, Link]:
    """Parse the output of `ip -j addr show` into interfaces, keyed by name."""
    return {entry["ifname"]: _link(entry) for entry in json.loads(text) if entry.keys()}


def _link(entry: Mapping[str, Any]) -> Link:
    addresses = [a for a in entry.get("addr_info", ()) if a.get("family") in {"inet", "inet6"}]
    local = [a for a in addresses if a["family"] == "inet6" and a.get("scope") == "link"]
    return Link(
        name=entry["ifname"],
        index=int(entry["ifindex"]),
        mtu=int(entry["mtu"]),
        up="UP" in entry["flags"],
        carrier="LOWER_UP" in entry["flags"],
        addresses=frozenset(ip_interface(f"{a['local']}/{a['prefixlen']}") for a in addresses),
        mac=str(entry.get("address", "")),
        master=str(entry.get("master", "")),
        tentative=bool(local) and all(a.get("tentative") for a in local),
    )


@parser
def nics_awaiting_reload(text: str, indexes: Mapping[str, int]) -> list[str]:
    """Return the NICs whose .network file was written but not yet loaded by systemd-networkd.

    `text` is the output of `stat -c "%.9Z %n"` for meshctl's files and for the state files in /run/systemd/netif/links.
    systemd-networkd rewrites a NIC's state file whenever it configures that NIC, so a newer .network file has not been
    loaded yet. The comparison uses the ctime, because the ctime cannot be backdated.
    """
    changed = {PurePosixPath(path): float(when) for when, path in (line.split(" ", 1) for line in text.splitlines())}
    states = {path.name: when for path, when in changed.items() if path.suffix != ".network"}
    nics = {path.stem.split("-", 2)[2]: when for path, when in changed.items() if path.suffix == ".network"}
    return sorted(nic for nic, when in nics.items() if when > states.get(str(indexes.get(nic)), when))


@dataclass(frozen=True, slots=True)
class Holding:
    """The addresses that one of meshctl's files assigns to a device, and whether the file creates the device."""

    path: str
    device: str
    addresses: tuple[IPv4Interface | IPv6Interface, ...] = ()
    made: bool = False
    """Whether the file creates the device."""


@parser
def holdings(text: str) -> tuple[Holding, ...]:
    """Parse the `PATH:LINE` output of `grep -H` into the devices and addresses that meshctl's files configure.

    For networkd, the lines are Name=, Kind= and Address=. The other renderers each write one file in their own syntax,
    but all include the comment `# has: DEVICE ADDRESS…`. If the file creates the device, the kind of device follows its
    name.
    """
    values: dict[str, dict[str, list[str]]] = {}
    found: list[Holding] = []
    for line in text.splitlines():
        path, content = line.split(":", 1)
        if content.startswith(HAS):
            device, *more = content.removeprefix(HAS).split()
            addresses = tuple(ip_interface(word) for word in more if "/" in word)
            found.append(Holding(path, device, addresses, made=len(addresses) < len(more)))
        else:
            key, value = content.split("=", 1)
            values.setdefault(path, {}).setdefault(key, []).append(value)
    for path in sorted(values.keys() - {one.path for one in found}):
        keys = values[path]
        addresses = tuple(ip_interface(a) for a in keys.get("Address", ()))
        found.append(Holding(path, keys.get("Name", [""])[0], addresses, made="Kind" in keys))
    return tuple(sorted(found, key=lambda one: (one.path, one.device)))


@parser
def words(text: str) -> Sequence[str]:
    """Return the non-empty lines of the output, without surrounding whitespace."""
    return [line.strip() for line in text.splitlines() if line.strip()]


@parser
def devices_configured_before(text: str, indexes: Mapping[str, int], path: str) -> list[str]:
    """Return the devices that systemd-networkd last configured before the file at `path` was written.

    `text` is the same `stat` output as for `nics_awaiting_reload`.
    """
    changed = {name: float(when) for when, name in (line.split(" ", 1) for line in text.splitlines())}
    states = {PurePosixPath(name).name: when for name, when in changed.items() if name != path}
    written = changed.get(path, 0.0)
    return sorted(device for device, index in indexes.items() if states.get(str(index), 0.0) < written)


Uses = frozenset[str]
"""The names of the network configuration programs that a host uses."""


@parser
def uses(text: str) -> Uses:
    """Parse the output of the script that detects a host's network configuration programs."""
    return frozenset(text.split())
