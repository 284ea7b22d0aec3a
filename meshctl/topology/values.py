"""Validated types for individual topology values.

The types reject characters that have a special meaning in a shell or in a daemon's configuration. Compound values, such
as the address range `first-last`, are parsed only in this module. The patterns use pydantic's Rust regex engine, in
which `$` matches only at the very end of the text and not before a final newline.
"""

import re
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv4Interface, IPv4Network, IPv6Address, IPv6Interface, IPv6Network
from typing import Annotated, Any, Literal

from pydantic import (
    AfterValidator,
    BeforeValidator,
    Field,
    IPvAnyAddress,
    IPvAnyInterface,
    IPvAnyNetwork,
    StringConstraints,
    ValidationError,
    ValidatorFunctionWrapHandler,
    WrapValidator,
)
from pydantic_core import PydanticCustomError

from meshctl.topology.sizes import bytes_of


def _like(words: str) -> WrapValidator:
    """Return a validator whose error describes the expected value in words instead of quoting a pattern."""

    def read(value: Any, follow: ValidatorFunctionWrapHandler) -> Any:
        try:
            return follow(value)
        except ValidationError as error:
            raise PydanticCustomError("like", "{words} expected", {"words": words}) from error

    return WrapValidator(read)


def pattern_parser(pattern: str, read: Callable[..., object], words: str) -> BeforeValidator:
    """Return a validator that matches a string against `pattern` and passes the groups to `read`.

    The pattern is published in the JSON Schema. `words` is the error message.
    """

    def values(text: Any) -> object:
        if isinstance(text, str) and (match := re.fullmatch(pattern, text)):
            with suppress(ValueError):
                return read(*match.groups())
        raise PydanticCustomError("text", "{words}", {"words": words})

    return BeforeValidator(values, json_schema_input_type=Annotated[str, Field(pattern=f"^{pattern}$")])


ClusterName = Annotated[
    str,
    StringConstraints(pattern=r"^[a-z]([a-z0-9-]{0,38}[a-z0-9])?$"),
    _like("a name like 'mesh' (up to 40 lowercase letters, digits and inner hyphens, starting with a letter)"),
]
# RFC 1123 labels: the names become hostnames, Ceph ids and Incus server names.
NodeName = Annotated[
    str,
    StringConstraints(pattern=r"^[A-Za-z]([A-Za-z0-9-]{0,38}[A-Za-z0-9])?$"),
    _like("a name like 'node1' (up to 40 letters, digits and inner hyphens, starting with a letter)"),
]
# IFNAMSIZ is 16 with the terminating zero (linux/if.h); no '/', ':' or white space (dev_valid_name in net/core/dev.c).
NicName = Annotated[
    str,
    StringConstraints(pattern=r"^[A-Za-z0-9][A-Za-z0-9._-]{0,14}$"),
    _like("a network interface like enp1s0 (15 characters at most)"),
]
# Pool, network and profile names are limited to the characters that both Ceph and Incus accept.
Name = Annotated[
    str,
    StringConstraints(pattern=r"^[A-Za-z][A-Za-z0-9_-]{0,62}$"),
    _like("a name like 'remote' (up to 63 letters, digits, underscores and hyphens, starting with a letter)"),
]
# Incus rejects underscores in project names (projectValidateName).
ProjectName = Annotated[
    str,
    StringConstraints(pattern=r"^[A-Za-z][A-Za-z0-9-]{0,62}$"),
    _like("a project name like 'shop' (up to 63 letters, digits and hyphens, starting with a letter)"),
]
InstanceName = Annotated[
    str,
    StringConstraints(pattern=r"^([A-Za-z0-9][A-Za-z0-9.-]{0,62}/)?[A-Za-z0-9][A-Za-z0-9-]{0,62}$"),
    _like("an instance name like 'ns1' or 'shop/db' (PROJECT/NAME)"),
]
Url = Annotated[
    str,
    StringConstraints(pattern=r"^https?://[A-Za-z0-9._:\[\]-]{1,255}(/[A-Za-z0-9._~/-]*)?$"),
    _like("a URL like https://login.example.net"),
]
# A user name or subject from an OpenID provider.
AptName = Annotated[str, StringConstraints(pattern=r"^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$"), _like("a name like main")]
ShareName = Annotated[
    str, StringConstraints(pattern=r"^[a-z][a-z0-9_]{0,31}$"), _like("a name like films or old_films")
]
ShareSource = Annotated[
    str,
    StringConstraints(pattern=r"^([\w\[][\w.:\[\]-]*:/|//\w[\w.:-]*/\w)[\w ./+$@-]*$", max_length=255),
    _like("a share like nas:/volume1/films or //nas/films"),
]
MountOptions = Annotated[
    str, StringConstraints(pattern=r"^[A-Za-z0-9_=,.:/-]{1,255}$"), _like("options like ro,vers=3")
]
UserName = Annotated[
    str, StringConstraints(pattern=r"^[A-Za-z0-9._@|+:-]{1,255}$"), _like("a user like bob@example.net")
]
LoginName = Annotated[str, StringConstraints(pattern=r"^[A-Za-z0-9][A-Za-z0-9._@-]{0,63}$"), _like("a user like admin")]
Mailbox = Annotated[
    str,
    StringConstraints(pattern=r"^[A-Za-z0-9._+-]{1,64}@[A-Za-z0-9.-]{1,255}$"),
    _like("an address like bob@example.net"),
]
Room = Annotated[str, StringConstraints(pattern=r"^![A-Za-z0-9._:-]{1,254}$"), _like("a room id like !abc:example.net")]
DISK_PATH = r"^/dev(/[A-Za-z0-9_:+@-][A-Za-z0-9._:+@-]*)+$"
"""The pattern for a disk. No path component may begin with a dot, which rules out /dev/../etc/passwd."""
DiskPath = Annotated[
    str,
    StringConstraints(pattern=DISK_PATH, max_length=255),
    _like("a disk like /dev/sdb or /dev/disk/by-id/…"),
]
# A disk, or a directory outside /dev. No path component may begin with a dot.
PoolSource = Annotated[
    str,
    StringConstraints(pattern=r"^(/[A-Za-z0-9_:+@-][A-Za-z0-9._:+@-]*)+$", max_length=255),
    _like("a disk like /dev/disk/by-id/… or a directory like /srv/fast"),
]
REMOTE = r"rclone:[A-Za-z0-9_][A-Za-z0-9_.-]*:[^\x00-\x1f]*"
"""The pattern for an rclone remote and a path on that remote."""
REPOSITORY = (
    r"restic:(/[^\x00-\x1f/]|sftp:[^\x00-\x20-]|rclone:[A-Za-z0-9_][A-Za-z0-9_.-]*:)[^\x00-\x1f]*"
    r"|restic:(s3:|rest:https?://)[^\x00-\x20@]+"
)
"""The pattern for a restic repository. A URL has no login, because topologies and command lines are not secret."""
Bandwidth = Annotated[
    int,
    pattern_parser(
        "([1-9][0-9]{0,8})(k|M|G)bit",
        lambda count, unit: int(count) * 125 * 1000 ** "kMG".index(unit),
        "a rate like 40Mbit expected",
    ),
]
"""A rate in bytes per second."""
Destination = Annotated[
    str,
    StringConstraints(pattern=rf"^((/[A-Za-z0-9_:+@-][A-Za-z0-9._:+@-]*)+/?|{REMOTE}|{REPOSITORY})$", max_length=255),
    _like("a repository like restic:/mnt/nas/home, a directory like /mnt/nas, or a remote like rclone:nas:backups"),
]
_TIME = "([01][0-9]|2[0-3]):[0-5][0-9]"
Window = Annotated[str, StringConstraints(pattern=f"^{_TIME}-{_TIME}$"), _like("a time range like 02:00-05:00")]
SettingName = Annotated[
    str,
    StringConstraints(pattern=r"^[a-z][A-Za-z0-9._/-]{0,127}$"),
    _like("an Incus setting like 'volume.size'"),
]
ZoneName = Annotated[
    str,
    StringConstraints(pattern=r"^[a-z0-9]([a-z0-9.-]{0,251}[a-z0-9])?$"),
    _like("a DNS zone like example.net"),
]
_DNS_LABEL = "[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?"
Domain = Annotated[
    str,
    StringConstraints(pattern=rf"^{_DNS_LABEL}(\.{_DNS_LABEL})*$", max_length=189),  # An instance's name adds 64.
    _like("a domain like guests.example.net"),
]


def _as_text(value: Any) -> Any:
    """Convert YAML booleans and integers to the strings that Incus expects."""
    if isinstance(value, bool):
        return str(value).lower()
    return str(value) if isinstance(value, int) else value


# Incus also accepts and shows sizes as plain bytes. A number below one million probably lacks its unit.
_SIZE = r"^[1-9]([0-9]{0,14}[kMGTPE]i?B|[0-9]{6,18})$"
Size = Annotated[
    str,
    StringConstraints(pattern=_SIZE),
    BeforeValidator(_as_text, json_schema_input_type=Annotated[str, Field(pattern=_SIZE)] | int),
    _like("a size like 500GiB"),
]
SettingValue = Annotated[
    str,
    StringConstraints(pattern=r"^[^\x00-\x09\x0b-\x1f\x7f]{0,4096}$"),
    BeforeValidator(_as_text, json_schema_input_type=str | int | bool),
]


NutWord = Annotated[
    str,
    StringConstraints(pattern=r"^[A-Za-z0-9/][A-Za-z0-9._:/+-]{0,254}$"),
    BeforeValidator(_as_text, json_schema_input_type=str | int),
    _like("a ups.conf key or value like 'offdelay', '60' or '/dev/ttyS0'"),
]


@dataclass(frozen=True, slots=True)
class End:
    """One end of a cable, identified by host and NIC."""

    node: str
    nic: str

    def __str__(self) -> str:
        return f"{self.node}:{self.nic}"


@dataclass(frozen=True, slots=True)
class AddressRange:
    """An inclusive range of addresses, written as `first-last`."""

    first: IPv4Address | IPv6Address
    last: IPv4Address | IPv6Address

    def __str__(self) -> str:
        return f"{self.first}-{self.last}"

    def __contains__(self, address: IPv4Address | IPv6Address) -> bool:
        return self.first.version == address.version and int(self.first) <= int(address) <= int(self.last)

    def fits(self, gateway: IPv4Interface | IPv6Interface) -> bool:
        """Return whether the range is ascending, lies in the gateway's subnet, and excludes the gateway."""
        within = self.first in gateway.network and self.last in gateway.network
        return within and int(self.first) <= int(self.last) and gateway.ip not in self


HARDWARE = re.compile(r"(eth|en[opsxP]|usb|wl)[0-9a-z]*")
"""The pattern for names that the kernel or udev assigns to physical NICs, as opposed to bridge names."""

_NIC = r"([A-Za-z0-9][A-Za-z0-9._-]{0,14})"
_END = rf"([A-Za-z][A-Za-z0-9-]{{0,39}}):{_NIC}"
Ends = Annotated[
    tuple[End, End],
    pattern_parser(
        rf" *{_END} *<-> *{_END} *",
        lambda a, nic, b, other: (End(a, nic), End(b, other)),
        "a cable is written `node1:eth1 <-> node2:eth2`",
    ),
]
Strand = Annotated[
    tuple[str, str],
    pattern_parser(
        rf" *{_NIC} *<-> *{_NIC} *",
        lambda nic, other: (nic, other),
        "expected a NIC at each end, like `eth1 <-> eth2`",
    ),
]
Range = Annotated[
    AddressRange,
    pattern_parser(
        r"([0-9.]{1,15})-([0-9.]{1,15})",
        lambda first, last: AddressRange(IPv4Address(first), IPv4Address(last)),
        "expected an address range in the form `first-last`",
    ),
]
Range6 = Annotated[
    AddressRange,
    pattern_parser(
        r"([0-9a-fA-F:.]{2,45})-([0-9a-fA-F:.]{2,45})",
        lambda first, last: AddressRange(IPv6Address(first), IPv6Address(last)),
        "expected an IPv6 address range in the form `first-last`",
    ),
]
Quota = Annotated[
    int,
    pattern_parser(
        r"(?:none|([1-9][0-9]{0,6})(MiB|GiB|TiB))",
        lambda count, unit: bytes_of(count + unit) if count else 0,
        "expected a size like 500GiB, or the word 'none'",
    ),
]
"""A pool quota in bytes, where `none` is 0."""


def _size_in_bytes(value: Any) -> Any:
    if not isinstance(value, str):
        return value
    if re.fullmatch(r"[1-9][0-9]{0,6}(MiB|GiB|TiB)", value):
        return bytes_of(value)
    raise PydanticCustomError("size", "a size like 2GiB expected")


SIZED = BeforeValidator(
    _size_in_bytes, json_schema_input_type=int | Annotated[str, Field(pattern="^[1-9][0-9]{0,6}(MiB|GiB|TiB)$")]
)
"""A validator for a number of bytes that can also be written with a unit, such as 2GiB."""
Hours = Annotated[
    tuple[int, int],
    pattern_parser(
        r"([01][0-9]|2[0-3]):00-([01][0-9]|2[0-3]):00",
        lambda first, last: (int(first), int(last)),
        "whole hours like `22:00-06:00` expected",
    ),
]
# 0 and 4095 are reserved (IEEE 802.1Q table 9-2).
VlanId = Annotated[int, Field(ge=1, le=4094)]
# The kernel's bonding modes, except `broadcast`: it duplicates every packet, which OSPF does not tolerate.
BondMode = Literal["802.3ad", "active-backup", "balance-rr", "balance-xor", "balance-tlb", "balance-alb"]
Mac = Annotated[
    str,
    StringConstraints(pattern=r"^([0-9a-f]{2}:){5}[0-9a-f]{2}$", to_lower=True),
    _like("a MAC address like 52:54:00:12:34:56"),
]
DevicePath = Annotated[
    str,
    StringConstraints(pattern=r"^(pci|platform)-[A-Za-z0-9:._-]{1,200}$"),
    _like("a device path like pci-0000:00:0d.2 (udev's ID_PATH)"),
]
DiskRule = Annotated[
    str,
    StringConstraints(
        pattern=r"^(only|smallest|largest|/dev/disk/by-(id|path)/[A-Za-z0-9*][A-Za-z0-9._:+@*-]{0,200})$"
    ),
    _like("`only`, `smallest`, `largest` or a stable path like /dev/disk/by-id/ata-*"),
]
SerialNumber = Annotated[
    str, StringConstraints(pattern=r"^[!-~]([ -~]{0,126}[!-~])?$"), _like("a quoted serial number like '8CC9241XYZ'")
]
RedfishUrl = Annotated[
    str,
    StringConstraints(
        pattern=r"^https://([A-Za-z0-9][A-Za-z0-9.-]{0,252}|\[[0-9A-Fa-f:]{2,39}\])(:[0-9]{1,5})?"
        r"(/redfish/v1/Systems/[A-Za-z0-9][A-Za-z0-9._-]{0,127})?/?$"
    ),
    _like("a URL like https://192.0.2.21 or https://192.0.2.21/redfish/v1/Systems/1"),
]
BmcUser = Annotated[str, StringConstraints(pattern=r"^[!-9;-~]{1,64}$"), _like("a user name like 'ADMIN'")]
Fingerprint = Annotated[
    str,
    StringConstraints(pattern=r"^[0-9A-Fa-f]{2}(:?[0-9A-Fa-f]{2}){31}$"),
    _like("a SHA-256 fingerprint of 64 hexadecimal digits"),
]
PackageName = Annotated[
    str, StringConstraints(pattern=r"^[a-z0-9][a-z0-9+.-]{1,127}$"), _like("a Debian package like ceph-osd")
]
# No control characters: the path is shown in error messages and logs.
LocalPath = Annotated[
    str,
    StringConstraints(pattern=r"^[^\x00-\x1f\x7f-\x9f\u2028\u2029]{1,1024}$"),
    _like("a path without control characters"),
]
HostKey = Annotated[
    str,
    StringConstraints(pattern=r"^[a-z][a-z0-9@.-]{1,63} [A-Za-z0-9+/=]{1,4096}( [ -~]{0,255})?$"),
    _like("a host's public key like `ssh-ed25519 AAAA…`"),
]
AgeRecipient = Annotated[
    str,
    StringConstraints(
        pattern=r"^(age1[02-9ac-hj-np-z]{58}|ssh-(ed25519|rsa) [A-Za-z0-9+/]{60,1400}={0,2}( [ -~]{0,255})?)$"
    ),
    AfterValidator(lambda key: " ".join(key.split()[:2])),  # without the comment of an SSH key
    _like("an age recipient (`age1…`) or an SSH public key (`ssh-ed25519 AAAA…`)"),
]
ImageName = Annotated[
    str, StringConstraints(pattern=r"^[A-Za-z0-9][A-Za-z0-9._:/+-]{0,255}$"), _like("an image like images:debian/13")
]
RemoteImage = Annotated[
    str, StringConstraints(pattern=r"^[A-Za-z0-9][A-Za-z0-9._:@/+-]{0,255}$"), _like("an image name like debian/13")
]
ImageAlias = Annotated[
    str, StringConstraints(pattern=r"^[A-Za-z0-9][A-Za-z0-9._/+-]{0,127}$"), _like("an image name like debian/13")
]
# The user names that Debian accepts, according to useradd(8).
Login = Annotated[str, StringConstraints(pattern=r"^[a-z_][a-z0-9_-]{0,31}$"), _like("a user name like 'root'")]
Port = Annotated[int, Field(ge=1, le=65535)]
# These limits are far above any directly wired mesh. They bound the lint rules, which compare all pairs.
MOST_NODES, MOST_CABLES, MOST_ENTRIES = 250, 1000, 250
MOST_INSTANCES = 2000
# The program that configures a host's links at boot. `auto` selects the program that configures the management NIC.
RendererName = Literal["auto", "networkd", "netplan", "ifupdown", "ifupdown2", "slackware"]
# 9216 is the largest jumbo frame that common switches and cards carry; Thunderbolt has room for 65520.
Mtu = Annotated[int, Field(ge=1280, le=65520)]
Seconds = Annotated[float, Field(gt=0, le=86400)]
Milliseconds = Annotated[float, Field(gt=0, le=600000)]


def _reject_number(value: Any) -> Any:
    """Reject a number in place of an address, because 5 would be read as 0.0.0.5."""
    if isinstance(value, int | float | bytes):
        raise ValueError("Input should be an address like 192.0.2.1")  # noqa: TRY004  (pydantic reports ValueError)
    return value


def _require_ipv4_prefix(value: Any) -> Any:
    if isinstance(value, str) and ":" in value:
        raise ValueError("an IPv4 prefix is expected; for a dual-stack or IPv6-only mesh, set mesh.loopbacks6")
    return _reject_number(value)


def _require_ipv4(value: Any) -> Any:
    if isinstance(value, str) and ":" in value:
        raise ValueError("IPv4 is expected here; for IPv6, append 6 to the name of the key")
    return _reject_number(value)


Address = Annotated[IPv4Address, BeforeValidator(_reject_number)]
EitherAddress = Annotated[IPvAnyAddress, BeforeValidator(_reject_number)]
# RFC 1123 host names. One of the first two labels must contain a letter, and the last must begin with one. Otherwise
# mistyped addresses such as 192.0.2.300 and 192.0.2.l1 would pass as names.
_REST = r"([A-Za-z0-9-]{0,61}[A-Za-z0-9])?"
_DNS_NAME = rf"^([0-9][0-9-]*\.)?([0-9][0-9-]*)?[A-Za-z]{_REST}(\.([A-Za-z0-9]{_REST}\.)*[A-Za-z]{_REST})?$"
AddressOrName = Annotated[
    IPvAnyAddress | Annotated[str, StringConstraints(pattern=_DNS_NAME, max_length=253, to_lower=True)],
    BeforeValidator(_reject_number),
    _like("an address like 192.0.2.1 or a DNS name"),
]
Network = Annotated[IPv4Network, BeforeValidator(_reject_number)]
MeshNetwork = Annotated[IPv4Network, BeforeValidator(_require_ipv4_prefix)]
Interface = Annotated[IPv4Interface, BeforeValidator(_reject_number)]
Interface4 = Annotated[IPv4Interface, BeforeValidator(_require_ipv4)]
Interface6 = Annotated[IPv6Interface, BeforeValidator(_reject_number)]
Address6 = Annotated[IPv6Address, BeforeValidator(_reject_number)]
Network6 = Annotated[IPv6Network, BeforeValidator(_reject_number)]
EitherInterface = Annotated[IPvAnyInterface, BeforeValidator(_reject_number)]
EitherNetwork = Annotated[IPvAnyNetwork, BeforeValidator(_reject_number)]
