"""Determine the uplink of each OVN network, and the uplink settings that OVN's routers use."""

from collections.abc import Iterable
from ipaddress import IPv4Address, IPv4Network, IPv6Interface, IPv6Network

from meshctl.topology import Topology, Uplink
from meshctl.topology.networks import NetworkSection

ISOLATED = "none"


def uplink_of(topology: Topology, section: NetworkSection) -> str:
    """Return the name of an OVN network's uplink, or "none" if the network is isolated."""
    return section.uplink or topology.uplink_network or ISOLATED


def router_addresses(topology: Topology) -> list[str]:
    """Return the router addresses of the OVN networks that have an uplink."""
    networks = (one for one in topology.incus.networks.values() if one.type == "ovn")
    found = (one.address or one.address6 for one in networks if uplink_of(topology, one) != ISOLATED)
    return [str(address) for address in found if address]


def physical_settings(
    section: Uplink | NetworkSection, more: Iterable[IPv4Network | IPv6Network] = ()
) -> dict[str, str]:
    """Return a physical network's configured gateways, ranges, routes and name servers. `more` adds routes."""
    routes = (*more, *section.routes)
    config = {
        "ipv4.gateway": str(section.gateway or ""),
        "ipv4.ovn.ranges": str(section.range or ""),
        "ipv4.routes": ",".join(str(one) for one in routes if isinstance(one, IPv4Network)),
        "ipv6.gateway": str(section.gateway6 or ""),
        "ipv6.ovn.ranges": str(section.range6 or ""),
        "ipv6.routes": ",".join(str(one) for one in routes if isinstance(one, IPv6Network)),
        "dns.nameservers": ",".join(map(str, section.dns)),
    }
    return {key: value for key, value in config.items() if value}


def bridge_ranges(section: NetworkSection) -> dict[str, str]:
    """Return a bridge's range for OVN routers, and the rest of its subnet for DHCP. Incus requires both."""
    if not (section.range and section.address):
        return {}
    subnet, router = section.address.network, int(section.address.ip)
    reserved = sorted([(router, router), (int(section.range.first), int(section.range.last))])
    starts = [int(subnet[0]), *(last for _, last in reserved)]
    ends = [*(first for first, _ in reserved), int(subnet[-1])]
    free = [f"{IPv4Address(a + 1)}-{IPv4Address(b - 1)}" for a, b in zip(starts, ends, strict=True) if b - a > 1]
    dhcp = {"ipv4.dhcp.ranges": ",".join(free)} if free else {"ipv4.dhcp": "false"}
    return {"ipv4.ovn.ranges": str(section.range), **dhcp}


def ingress(topology: Topology, name: str) -> dict[str, str]:
    """Return `ovn.ingress_mode=routed` for an uplink that carries IPv6 networks without NAT.

    In the default mode, the OVN router answers neighbour discovery for the address of each instance that does not use
    NAT, even inside the instance's own network. The instance then considers its address a duplicate and stops using
    that address (github.com/canonical/lxd/issues/17672).
    """
    networks = topology.incus.networks.values()
    own = [one.type == "ovn" and uplink_of(topology, one) == name and _own_ipv6(one) for one in networks]
    if name == topology.incus.uplink and not topology.incus.network_nat6:
        own.append(any(isinstance(address, IPv6Interface) for address in topology.overlay))
    return {"ovn.ingress_mode": "routed"} if any(own) else {}


def anycast(topology: Topology) -> dict[str, str]:
    """Return the settings of the cluster's uplink with which Incus accepts one address on several instances."""
    nics = (nic for instance in topology.incus.instances.values() for nic in instance.networks.values())
    versions = sorted({address.version for nic in nics for address in nic.anycast})
    settings = {f"ipv{version}.routes.anycast": "true" for version in versions}
    return settings | {"ovn.ingress_mode": "routed"} if settings else {}


def _own_ipv6(section: NetworkSection) -> bool:
    return section.address6 is not None and not section.translated6
