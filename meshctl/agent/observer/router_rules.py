"""Build the OVN ACLs that limit where the router of each network may send packets.

The ACLs are on the switch between the router and its uplink, so they see a packet after NAT, and a tenant cannot change
them. OVN tracks no connections there. The ACLs therefore drop the first packet of a TCP connection, echo requests, and
other protocols if they come from the router's own address. Replies through a forward have the forward's address.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from ipaddress import ip_interface, ip_network
from typing import Any, NamedTuple

_OWNER = "default"
_ROUTER_ADDRESSES = (
    *("volatile.network.ipv4.address", "volatile.network.ipv6.address"),
    *("ipv4.nat.address", "ipv6.nat.address"),
)
_BEGINNINGS = "(tcp.flags == 0x002/0x012 || icmp4.type == 8 || icmp6.type == 128 || (tcp && ip.is_frag))"
_ADMITTED, _BEGINNING, _ANSWER, _REST = 1400, 1300, 1200, 1100
"""The priorities of the ACLs."""


class Acl(NamedTuple):
    """An ACL in the direction `from-lport`."""

    priority: int
    match: str
    action: str
    host: str = ""
    """The host that maintains this ACL, or "" if all hosts do."""


@dataclass
class Network:
    """A network of Incus, with the addresses of its forwards and load balancers."""

    project: str
    name: str
    config: dict[str, str] = field(default_factory=dict)
    listen_addresses: list[str] = field(default_factory=list)

    def addresses(self, *keys: str) -> list[str]:
        """Return the addresses in these settings without their prefix lengths. Words such as "none" are left out."""
        words = (word.strip() for key in keys for word in self.config.get(key, "").split(","))
        addresses = (ip_interface(word).ip for word in words if "." in word or ":" in word)
        return [str(getattr(one, "ipv4_mapped", None) or one) for one in addresses]  # Incus takes these for IPv4.


def _networks(rows: Iterable[Sequence[Any]]) -> dict[int, Network]:
    networks: dict[int, Network] = {}
    for number, project, name, key, value in rows:
        network = networks.setdefault(number, Network(project, name))
        if key == "listen_address":
            network.listen_addresses.append(value)
        else:
            network.config[key] = value
    return networks


def wanted_acls(
    rows: Iterable[Sequence[Any]], limits: Mapping[str, Any], host: str, further_addresses: Sequence[str]
) -> dict[str, frozenset[Acl]]:
    """Return the ACLs of each switch for the rows of `database.ROUTER_SETTINGS`. Only OVN networks name an uplink.

    `further_addresses` are those of this host that the topology does not have, and that no other host knows.
    """
    networks = _networks(rows)
    uplinks = {one.name: one for one in networks.values() if one.project == _OWNER}
    wanted = {}
    for number, network in networks.items():
        if uplink := uplinks.get(network.config.get("network", "")):
            acls = [Acl(_ADMITTED, match, "allow") for match in _openings(network, uplink, networks.values(), limits)]
            acls += [Acl(_ANSWER, "(tcp || icmp)", "allow"), *_drops(network, _closed(network, limits))]
            gateways = uplink.addresses("ipv6.address")  # A bridge's address is that of its host.
            if further := [address for address in further_addresses if address not in gateways]:
                own = [
                    Acl(_ADMITTED, _published(further, limits), "allow"),
                    *_drops(network, further),
                ]
                acls += [one._replace(host=host) for one in own]
            switch = f"incus-net{number}-ls-ext"
            port = f'inport == "{switch}-lsp-router"'
            wanted[switch] = frozenset(one._replace(match=f"{port} && {one.match}") for one in acls)
    return wanted


def _closed(network: Network, limits: Mapping[str, Any]) -> list[str]:
    is_of_tenant = network.project != _OWNER or network.name in limits["tenant_networks"]
    return [*limits["closed"], *limits["private"]] if is_of_tenant else [*limits["closed"]]


def _drops(network: Network, prefixes: Iterable[str]) -> Iterator[Acl]:
    closed = _among("dst", prefixes)
    yield Acl(_BEGINNING, f"{closed} && {_BEGINNINGS}", "drop")
    if own := network.addresses(*_ROUTER_ADDRESSES):
        yield Acl(_REST, f"{closed} && {_among('src', own)}", "drop")


def _published(hosts: Iterable[str], limits: Mapping[str, Any]) -> str:
    return f"{_among('dst', hosts)} && ({_ports('tcp', limits['published'])} || udp.dst == 53)"


def _openings(network: Network, uplink: Network, others: Iterable[Network], limits: Mapping[str, Any]) -> Iterator[str]:
    """Yield the matches for the traffic that passes although its destination is closed."""
    yield _published([*limits["hosts"], *uplink.addresses("ipv4.address", "ipv6.address")], limits)
    if servers := uplink.addresses("dns.nameservers") or uplink.addresses("ipv4.gateway", "ipv6.gateway"):
        yield f"{_among('dst', servers)} && (tcp.dst == 53 || udp.dst == 53)"
    if gateways := uplink.addresses("ipv4.gateway", "ipv6.gateway", "ipv4.address", "ipv6.address"):
        yield f"{_among('dst', gateways)} && icmp"  # The smoke test pings the gateway.
    if limits["clients"]:
        yield _among("src", limits["clients"])
    if limits["nas_clients"]:
        ports = f"{_ports('tcp', limits['nas_ports'])} || {_ports('udp', limits['nas_ports'])}"
        yield f"{_among('src', limits['nas_clients'])} && ({ports})"
    own = [address for one in others if one.project == network.project != _OWNER for address in one.listen_addresses]
    if own:
        yield _among("dst", own)


def _among(end: str, prefixes: Iterable[str]) -> str:
    """Return the match for packets whose source ("src") or destination ("dst") is in one of the prefixes."""
    by_version = defaultdict(set)
    for prefix in map(ip_network, prefixes):
        by_version[prefix.version].add(str(prefix))
    matches = (f"ip{version}.{end} == {{{', '.join(sorted(some))}}}" for version, some in sorted(by_version.items()))
    return f"({' || '.join(matches)})"


def _ports(protocol: str, ports: Iterable[str]) -> str:
    return f"{protocol}.dst == {{{', '.join(ports)}}}"
