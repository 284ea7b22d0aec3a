"""Replace names and addresses with aliases that are the same in all files of an archive."""

import re
from collections import Counter
from collections.abc import Iterable, Iterator
from ipaddress import IPv4Address, IPv6Address, ip_address
from typing import Any

_GENERIC = frozenset(
    {"", "default", "root", "unknown", "local", "remote", "localhost", "ceph", "incus", "ovn", "meshctl", "cluster"}
    | {"bridge", "chrony", "frr", "kernel", "mds", "mgr", "mon", "openvswitch", "osd", "ovs", "rbd", "systemd"}
)
_DAEMON_WORDS = (
    r"\bdb\.(?:sock|bin)\b|\b(?:conf|store|block|local)\.db\b|\bovn[ns]b_db(?:\.\w+)?|\bdb/[\w/]+\.(?:cc|h)\b"
    r"|(?<![\w./-])/(?:home|srv|var/(?:backups|cache|lib|log|mail|run))/|`meshctl [a-z-]+"
)
"""The file names and commands that are kept, even if one of their words is the name of an instance or network."""
_HOME = r"(?:(?<![\w./-])|(?<=\\n))(?!/(?:sys|proc|run|1\.0|var/\w+/incus)/)(?:/[\w.-]*)*?/home/"
"""The parent of home directories. In the paths of the kernel and of Incus, `home` is a network or an instance."""
_NAMED_SECTIONS = frozenset(
    {"projects", "networks", "own_networks", "profiles", "users", "certificates", "zones", "records", "acls", "groups"}
    | {"pools", "storage", "filesystems", "images", "providers", "names", "user", "client", "room", "description"}
    | {"instances", "keep_apart"}
)
_DOMAIN_KEYS = frozenset({"address", "server", "ntp"})
_NAMES_IN_TEXT = (
    ("instance", r'\binstance="?([\w-]+)'),
    ("instance", r'lifecycle \{.*?"name": "([^"]+)'),
    ("name", r'\bproject(?:="?|": ")([\w-]+)'),
    ("user", r'(?:locked \{"who"|"user"): "([^"]+)'),
    ("user", rf'(?:\busername="?|{_HOME})([\w.@-]+)'),
    ("recipient", r"\b(age1[a-z0-9]{50,})"),
    ("user", r"^(\S+) on \S+ ran `meshctl"),
    ("machine", r"^\S+ on (\S+) ran `meshctl"),
    ("machine", r'"where": "([^"]+)'),
    ("mail", r"(?<![\w.+-])([\w.+-]+@(?:[\w-]+\.)+(?!service|socket|timer|target)[a-z]{2,})\b"),
    ("domain", r"://(?:[^/\s]+@)?((?:[\w-]+\.)+[a-zA-Z]{2,})"),
)
_MAC = r"(?<![0-9a-f])(?<!\b[0-9a-f]{2}:)(?:[0-9a-f]{2}:){5}[0-9a-f]{2}(?!:?[0-9a-f])|(?<=enx)[0-9a-f]{12}"
_IPV4 = r"(?<!\d)(?<!\d\.)(?:\d{1,3}\.){3}\d{1,3}(?!\d)"
_IPV6 = r"(?<![a-z0-9])[0-9a-f]{4}(?::{1,2}[0-9a-f]{1,4}(?![a-z0-9]|\.\d)){0,7}(?:::)?"


def names_in_topology(data: Any, path: tuple[str, ...] = ()) -> Iterator[tuple[str, str]]:
    """Yield the kind and the name of each project, network, user, server and similar object in a topology's data."""
    key = path[-1] if path else ""
    if isinstance(data, dict) and path[:2] == ("incus", "instances") and path[3:] == ("networks",):
        # The keys are the names of the instance's NICs, which are kept.
        yield from (("name", nic["network"] if isinstance(nic, dict) else str(nic)) for nic in data.values())
    elif isinstance(data, dict):
        for name, value in data.items():
            if key in _NAMED_SECTIONS:
                yield from (("instance" if key == "instances" else "name", part) for part in str(name).split("/"))
            yield from names_in_topology(value, (*path, str(name)))
    elif isinstance(data, list):
        for value in data:
            yield from names_in_topology(value, path)
    elif key == "age_recipients":
        yield "recipient", str(data)
    elif isinstance(data, str) and key in _NAMED_SECTIONS:
        yield "name", data
    elif isinstance(data, str) and key in _DOMAIN_KEYS and re.fullmatch(r"[\w.-]*[a-zA-Z][\w.-]*", data):
        yield "domain", data


def names_in_text(text: str) -> Iterator[tuple[str, str]]:
    """Yield the kind and the name of each instance, user, machine and server that a log or the timeline mentions."""
    for kind, pattern in _NAMES_IN_TEXT:
        yield from ((kind, name) for name in re.findall(pattern, text))


class Aliases:
    """A filter that replaces the given names, and all IP and MAC addresses."""

    def __init__(self, names: Iterable[tuple[str, str]]) -> None:
        self.names: dict[str, str] = {}
        counts: Counter[str] = Counter()
        for kind, name in names:
            if name.lower() not in self.names and name.lower() not in _GENERIC and not name.isdigit():
                counts[kind] += 1
                self.names[name.lower()] = f"{kind}-{counts[kind]}"
        self._numbers: dict[object, int] = {}
        words = "|".join(map(re.escape, sorted(self.names, key=len, reverse=True))) or "(?!)"
        name = rf"(?:(?<![a-z0-9])|(?<=\\n)|(?<=\\x2d))(?:{words})(?![a-z0-9])"
        # A name that is a whole path, such as that of the topology file, may begin with a directory that is kept.
        self._names = re.compile(rf"(?=/){name}|(?P<kept>{_DAEMON_WORDS})|{name}", re.IGNORECASE | re.ASCII)
        self._addresses = re.compile(rf"(?P<mac>{_MAC})|{_IPV4}|{_IPV6}", re.IGNORECASE)

    def __call__(self, text: str) -> str:
        """Return the text with aliases in place of names and addresses."""
        return self._names.sub(self._name, self._addresses.sub(self._address, text))

    def _name(self, match: re.Match[str]) -> str:
        return match["kept"] or self.names[match[0].lower()]

    def _number(self, key: object) -> int:
        return self._numbers.setdefault(key, len(self._numbers) + 1)

    def _address(self, match: re.Match[str]) -> str:
        """Return an address's alias. Addresses in the same /24 or /64 get aliases in the same network."""
        if match["mac"]:
            return "02:00:" + self._number(match[0].lower().replace(":", "")).to_bytes(4).hex(":")
        try:
            address = ip_address(match[0])
        except ValueError:  # The text only resembles an address, as a year does.
            return match[0]
        if address.is_loopback or address.is_multicast or address.packed[0] in {0, 255}:
            return match[0]
        if isinstance(address, IPv4Address):
            return str(IPv4Address("240.0.0.0") + (self._number(address.packed[:3]) << 8) + address.packed[3])
        interface = self._number(address) if any(address.packed[8:]) else 0
        return str(IPv6Address("2001:db8::") + (self._number(address.packed[:8]) << 64) + interface)
