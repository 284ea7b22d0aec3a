"""Check that no other device in the LAN uses the addresses that are reserved for OVN's routers."""

from collections.abc import Iterator, Mapping
from ipaddress import IPv4Address
from itertools import groupby

from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem
from meshctl.services.network import arp
from meshctl.services.parsing import parse_output, parser
from meshctl.topology import AddressRange, Node, Topology

from .nics import with_resolved_address
from .parse import HostFacts

_SECONDS = 1
_MAX_PROBED = 256
"""The maximum number of addresses to probe from the start of `uplink.range`. OVN allocates them in order."""
_MAX_LISTED = 4
"""The number of conflicting addresses that the error lists in addition to the first."""


async def problems(cluster: Cluster, facts: Mapping[str, HostFacts]) -> list[Problem]:
    """Probe `uplink.range` with ARP, and return a problem if any of its addresses is in use.

    The check runs only before the cluster is first set up. After that, the cluster's own OVN routers would answer the
    probes. The first host sends the probes through its NIC in the uplink network, so that NIC must be up. An address
    that does not reply is considered free. IPv6 addresses are not probed, because an accidental conflict is unlikely.
    """
    topology = cluster.topology
    span = topology.uplink.range if topology.uplink else None
    if span is None or any(host.ours for host in facts.values()):
        return []
    node, host = with_resolved_address(topology.nodes[0], facts[topology.nodes[0].name]), cluster.leader
    nic, last = _nic(topology, node), min(int(span.last), int(span.first) + _MAX_PROBED - 1)
    if nic == node.management_nic and nic not in (facts[node.name].nics or {}):
        nic = node.installed_nic  # The bond does not exist yet.
    addresses = (str(IPv4Address(number)) for number in range(int(span.first), last + 1))
    result = await arp.probe_addresses(host, nic, addresses, _SECONDS)
    found = parse_output(host.name, result.argv, taken, result.stdout) if result.ok else {}
    return [_problem(node, nic, span, found)] if found else []


def notes(topology: Topology, node: Node, facts: HostFacts) -> Iterator[str]:
    """Yield a reminder to adjust the DHCP server if a new host's management address is a DHCP lease.

    The reminder applies only if that address is in the uplink network.
    """
    node = with_resolved_address(node, facts)
    if (
        topology.uplink
        and topology.uplink.range
        and not facts.ours
        and in_lan(topology, node)
        and _has_dhcp_lease(node, facts)
    ):
        yield (
            "the management address is a DHCP lease; reserve it on the DHCP server, and keep uplink.range "
            f"({topology.uplink.range}) out of that server's pool"
        )


def _has_dhcp_lease(node: Node, facts: HostFacts) -> bool:
    owner = next((nic for nic in (facts.nics or {}).values() if node.management in nic.addresses), None)
    return owner is not None and node.management not in {address.partition("/")[0] for address in owner.static}


def in_lan(topology: Topology, node: Node) -> bool:
    """Return whether the host's management address is in the uplink's network."""
    address, uplink = node.management_address, topology.uplink
    return address is not None and uplink is not None and any(address in gateway.network for gateway in uplink.gateways)


def _nic(topology: Topology, node: Node) -> str:
    return node.management_nic if in_lan(topology, node) else node.uplink_plug or ""


def _problem(node: Node, nic: str, span: AddressRange, found: Mapping[IPv4Address, str]) -> Problem:
    first, *others = (f"{address} ({mac})" for address, mac in found.items())
    free = _longest_free(span, found)
    instead = f"Set `range: {free}`, which is free" if free else "Configure a different `range`"
    return Problem(
        node.name, "other devices use addresses in uplink.range", f"{span} reserved for OVN's routers",
        ", ".join([first, *others[:_MAX_LISTED]])
        + (f" and {len(others) - _MAX_LISTED} more" if others[_MAX_LISTED:] else ""),
        f"ping -c1 {next(iter(found))}; ip neigh show dev {nic}",
        f"{instead}. If a DHCP server assigned these addresses, also remove the range from its pool.",
        final=True, refused=True,
    )  # fmt: skip


def _longest_free(span: AddressRange, found: Mapping[IPv4Address, str]) -> AddressRange | None:
    every = (span.first + offset for offset in range(min(_MAX_PROBED, int(span.last) - int(span.first) + 1)))
    runs = [list(run) for used, run in groupby(every, found.__contains__) if not used]
    longest = max(runs, key=len, default=[])
    return AddressRange(longest[0], longest[-1]) if longest else None


@parser
def taken(text: str) -> dict[IPv4Address, str]:
    """Parse the output of the ARP probe into MAC addresses, keyed and sorted by IP address."""
    pairs = (line.split() for line in text.splitlines())
    return dict(sorted((IPv4Address(address), mac) for address, mac in pairs))
