"""Parse the output of `ip` and keeper.sh into descriptions of a host's NICs."""

import json
from dataclasses import dataclass
from typing import Any

from meshctl.services.parsing import parser


@parser
def by_mac(text: str) -> dict[str, str]:
    """Map MAC addresses to NIC names, from `ip -j addr show`. If devices share an address, the parent NIC wins."""
    links = [link for link in json.loads(text) if link.get("link_type") == "ether"]
    return {mac: link["ifname"] for link in sorted(links, key=_order, reverse=True) for mac in _macs(link)}


def _order(link: dict[str, Any]) -> int:
    """Return the interface index, which sorts a VLAN, bridge or bond after the NIC whose MAC address it shares."""
    return int(link["ifindex"])


def _macs(link: dict[str, Any]) -> set[str]:
    """Return a NIC's current and permanent MAC addresses.

    For a bond member, only the permanent address is returned, because all members use the bond's address.
    """
    keys = ("permaddr",) if "master" in link and "permaddr" in link else ("address", "permaddr")
    return {str(link[key]).lower() for key in keys if key in link}


@parser
def paths(text: str) -> list[str]:
    """Parse a list with one path per line."""
    return text.split()


@dataclass(frozen=True, slots=True)
class Device:
    """The kernel's state of a network interface."""

    name: str
    mac: str
    mtu: int
    kind: str
    """The device type, such as `bridge`, `bond` or `vlan`; "" for hardware."""
    master: str
    below: str
    """The parent interface of a VLAN."""
    addresses: frozenset[str]
    bond_mode: str = ""


@parser
def devices(text: str) -> dict[str, Device]:
    """Parse the output of `ip -j -d addr show` into interfaces, keyed by name."""
    return {link["ifname"]: _device(link) for link in json.loads(text) if "ifname" in link}


def _device(link: dict[str, Any]) -> Device:
    kind = str(link.get("linkinfo", {}).get("info_kind", ""))
    return Device(
        name=link["ifname"],
        mac=str(link.get("address", "")),
        mtu=int(link["mtu"]),
        kind=kind,
        master=str(link.get("master", "")),
        below="" if kind == "veth" else str(link.get("link") or ""),
        addresses=frozenset(str(one["local"]) for one in link.get("addr_info", ()) if one.get("scope") == "global"),
        bond_mode=str(link["linkinfo"].get("info_data", {}).get("mode", "")) if kind == "bond" else "",
    )


_FITTING = {"Name", "MACAddress", "Host", "Virtualization", "KernelCommandLine", "KernelVersion", "Architecture"}
"""The [Match] keys of systemd.network(5) that can also match a bridge with the NIC's MAC address."""


@dataclass(frozen=True, slots=True)
class Keeper:
    """The program and file that currently configure a NIC."""

    program: str
    file: str = ""
    """The NIC's .network file, which netplan may have generated."""
    client: str = ""
    """The host's DHCP client id, in hexadecimal."""
    shared: bool = False
    """Whether the same file also configures other NICs."""
    conditions: tuple[str, ...] = ()
    """The file's [Match] keys that cannot match a bridge."""

    @property
    def obstacle(self) -> str:
        """The reason why the NIC's settings cannot move to a bridge, or "" if they can."""
        if self.program == "unread":
            return "/etc/network/interfaces does not read /etc/network/interfaces.d"
        if self.program not in {"networkd", "ifupdown"}:
            return f"the NIC is configured by {self.program}"
        if self.shared and self.conditions:
            return f"{self.file} also applies to other NICs and matches them by {', '.join(self.conditions)}"
        return ""

    @property
    def iaid(self) -> int | None:
        """The interface identifier (IAID) in the DHCP client id (RFC 4361: type 255, four-byte IAID, DUID)."""
        known = self.client.startswith("ff") and not self.shared
        return int(self.client[2:10], 16) if known else None


@parser
def keeper(text: str) -> Keeper:
    """Parse the output of keeper.sh, which finds the program that configures a NIC."""
    first, *lines = text.splitlines()
    program, _, file = first.partition(" /")
    pairs = [line.partition(" ")[::2] for line in lines]
    keys = dict.fromkeys(value for word, value in pairs if word == "match" and value not in _FITTING)
    client = next((value for word, value in pairs if word == "client"), "")
    return Keeper(program, f"/{file}", client, shared=("shared", "") in pairs, conditions=tuple(keys))
