"""The prefix lists that limit the routes which zebra takes from OSPF, OSPFv3 and OpenFabric."""

from ipaddress import IPv4Network, IPv6Network, ip_network

from meshctl.topology import Topology

_FIRST_OTHER = 100_000
"""The sequence number of the first entry after the loopbacks. It is higher than any node id."""


def prefix_lists(topology: Topology) -> list[str]:
    """Return the lines of the prefix lists `meshctl-mesh` and `meshctl-mesh6`.

    The loopbacks keep their sequence numbers in every edit, because FRR drops the routes of an entry that is replaced.
    """
    entries = [*_loopback_entries(topology), *enumerate(_other_prefixes(topology), _FIRST_OTHER)]
    return [_line(number, prefix) for number, prefix in entries]


def _loopback_entries(topology: Topology) -> list[tuple[int, IPv4Network | IPv6Network]]:
    entries: list[tuple[int, IPv4Network | IPv6Network]] = [(5, topology.loopbacks)]
    if topology.nodes[0].single_address:  # Other machines of the LAN have addresses in the loopbacks' prefix.
        entries = [(node.id, ip_network(node.loopback)) for node in topology.nodes]
    if topology.has_ipv4 and topology.loopbacks6:
        entries.append((5, topology.loopbacks6))
    return entries


def _other_prefixes(topology: Topology) -> list[IPv4Network]:
    """Return the prefixes of the cables and of `ospf.redistribute`, without duplicates, which FRR rejects."""
    cables = [cable.prefix for cable in topology.cables if cable.prefix]
    prefixes = dict.fromkeys([*cables, *topology.ospf.redistribute])
    loopbacks = [prefix for _, prefix in _loopback_entries(topology)]
    return [prefix for prefix in prefixes if prefix not in loopbacks]


def _line(number: int, prefix: IPv4Network | IPv6Network) -> str:
    name = "ip prefix-list meshctl-mesh" if isinstance(prefix, IPv4Network) else "ipv6 prefix-list meshctl-mesh6"
    longer = f" le {prefix.max_prefixlen}" if prefix.prefixlen < prefix.max_prefixlen else ""
    return f"{name} seq {number} permit {prefix}{longer}"
