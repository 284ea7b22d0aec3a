"""Parse a host's lists of sockets, tracked connections and addresses."""

import re
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, ip_address, ip_network

from meshctl.services.parsing import parser


@dataclass(frozen=True, slots=True)
class Connection:
    """A TCP socket that listens (`peer` is None) or is connected."""

    address: IPv4Address | IPv6Address | None
    """The local address, or None if the socket listens on all addresses."""
    port: int
    peer: IPv4Address | IPv6Address | None = None


@parser
def connections(text: str) -> tuple[Connection, ...]:
    """Parse the output of `ss -Htan` into listening and connected sockets."""
    rows = [line.split() for line in text.splitlines()]
    return tuple(_connection(*row[3:5]) for row in rows if row and row[0] in {"LISTEN", "ESTAB"})


def _connection(local: str, remote: str) -> Connection:
    address, _, port = local.rpartition(":")
    return Connection(_address(address), int(port), _address(remote.rpartition(":")[0]))


def _address(text: str) -> IPv4Address | IPv6Address | None:
    if text in {"*", "0.0.0.0", "[::]"}:  # noqa: S104  (read, not listened on)
        return None
    address = ip_address(text.strip("[]").partition("%")[0])
    return getattr(address, "ipv4_mapped", None) or address


@dataclass(frozen=True, slots=True)
class TrackedConnection:
    """A TCP or UDP connection in the kernel's conntrack table, with the addresses of its first packet."""

    source: IPv4Address | IPv6Address
    destination: IPv4Address | IPv6Address
    port: int
    translated: bool
    """Whether NAT replaces the source address."""


@parser
def tracked_connections(text: str) -> tuple[TrackedConnection, ...]:
    """Parse the lines of /proc/net/nf_conntrack that describe TCP or UDP connections."""
    return tuple(_tracked_connection(line) for line in text.splitlines())


def _tracked_connection(line: str) -> TrackedConnection:
    request, reply = re.findall(r"src=(\S+) dst=(\S+) sport=\d+ dport=(\d+)", line)
    source, destination, port = request
    return TrackedConnection(ip_address(source), ip_address(destination), int(port), translated=reply[1] != source)


@parser
def interface_networks(text: str) -> dict[str, list[IPv4Network | IPv6Network]]:
    """Parse the output of `ip -o address show` into the subnets of each interface."""
    networks: dict[str, list[IPv4Network | IPv6Network]] = {}
    for line in text.splitlines():
        _index, name, _family, address = line.split()[:4]
        networks.setdefault(name, []).append(ip_network(address, strict=False))
    return networks
