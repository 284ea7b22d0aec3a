"""Decide which destinations are closed to instances behind NAT and to tenants.

The hosts' nftables rules apply this to bridge networks, and the observers' ACLs apply it to OVN networks.
"""

from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, ip_address, ip_network
from urllib.parse import urlsplit

from meshctl.topology.document import Uplink
from meshctl.topology.model import Node, Topology
from meshctl.topology.networks import NetworkSection
from meshctl.topology.ports import SHARE_PORTS, served
from meshctl.topology.values import AddressRange

Prefix = IPv4Network | IPv6Network

LINK_LOCAL: tuple[Prefix, ...] = (IPv4Network("169.254.0.0/16"), IPv6Network("fe80::/10"))
"""The addresses at which a provider serves a host's user data, and a BMC answers its own host."""

_PRIVATE4 = tuple(map(IPv4Network, ("10.0.0.0/8", "100.64.0.0/10", "172.16.0.0/12", "192.168.0.0/16")))
"""The ranges of RFC 1918, and that of RFC 6598, which providers and VPNs use."""
_UNIQUE_LOCAL = IPv6Network("fc00::/7")

DNS_PORT = "53"
NAS_PORTS = tuple(str(port) for ports in SHARE_PORTS.values() for port in ports)


def mesh_prefixes(topology: Topology) -> list[Prefix]:
    """Return all prefixes of the mesh, including those of individual cables and of OSD virtual machines."""
    cables = (cable.prefix for cable in topology.cables if cable.prefix)
    prefixes = [*topology.prefixes.values(), topology.loopbacks, *cables, *osd_vm_prefixes(topology)]
    if topology.nodes[0].single_address:  # Other machines of the LAN have addresses in the loopbacks' prefix.
        return [*(one for one in prefixes if one != topology.loopbacks), *map(ip_network, topology.loopback_addresses)]
    return prefixes


def osd_vm_prefixes(topology: Topology) -> list[Prefix]:
    """Return the addresses of the virtual machines that run OSDs."""
    return [IPv4Network(disk.vm) for disk in topology.vm_disks if disk.vm]


def outer_addresses(topology: Topology) -> list[Prefix]:
    """Return the known addresses of the hosts outside the mesh."""
    addresses = [node.management_address for node in topology.nodes if node.management_address]
    addresses += [one.ip for node in topology.nodes for one in node.uplink_addresses]
    if topology.floating:
        addresses.append(topology.floating.address)
    return [ip_network(address) for address in addresses]


def host_prefixes(topology: Topology) -> list[Prefix]:
    """Return all known addresses of the hosts."""
    return [*mesh_prefixes(topology), *outer_addresses(topology)]


def bmc_address(node: Node) -> IPv4Address | IPv6Address | None:
    """Return the address of a host's BMC, or None if it has no BMC or its URL has a name."""
    if node.bmc is None:
        return None
    try:
        return ip_address(urlsplit(node.bmc.url).hostname or "")
    except ValueError:
        return None


def closed_prefixes(topology: Topology) -> list[Prefix]:
    """Return the destinations that are closed to every instance behind NAT: hosts, BMCs and link-local addresses."""
    bmcs = (ip_network(address) for address in map(bmc_address, topology.nodes) if address)
    return [*host_prefixes(topology), *bmcs, *LINK_LOCAL]


def private_prefixes(topology: Topology) -> list[Prefix]:
    """Return the destinations that are also closed to tenants.

    The machines of a private IPv4 network often have global IPv6 addresses too, so the IPv6 subnet of such a network
    counts as private.
    """
    sections = _existing_networks(topology)
    private = [one for one in sections if one.gateway and any(one.gateway.ip in prefix for prefix in _PRIVATE4)]
    return [*_PRIVATE4, _UNIQUE_LOCAL, *(one.gateway6.network for one in private if one.gateway6)]


def published_ports(topology: Topology) -> list[str]:
    """Return the hosts' TCP ports that stay open to instances. DNS also stays open over UDP."""
    page = topology.monitoring.page if topology.monitoring else None
    ports = [DNS_PORT, *served(topology)]
    if page:
        ports.append(str(page.port))
    return list(dict.fromkeys(ports))


def tenant_networks(topology: Topology) -> list[str]:
    """Return the cluster's routed networks that a project may use. All their instances count as tenants."""
    granted = {name for project in topology.incus.projects.values() for name in project.networks}
    networks = topology.incus.networks
    return sorted(name for name in granted if name not in networks or networks[name].type in {"ovn", "bridge"})


def is_nat_bridge(network: NetworkSection, version: int) -> bool:
    """Return whether a network is a bridge whose instances leave with their host's address of this IP version."""
    if network.type != "bridge":
        return False
    if configured := network.config.get(f"ipv{version}.nat"):
        return configured.lower() in {"true", "1", "yes", "on"}
    return {4: network.nat, 6: network.translated6}[version]


def nat_bridges(topology: Topology, version: int) -> list[str]:
    """Return the names of the bridges that use NAT for this IP version."""
    return [name for name, network in topology.incus.networks.items() if is_nat_bridge(network, version)]


def router_ranges(topology: Topology) -> list[AddressRange]:
    """Return the addresses that OVN's routers have on physical uplinks."""
    return [found for one in _existing_networks(topology) for found in (one.range, one.range6) if found]


def _existing_networks(topology: Topology) -> list[Uplink | NetworkSection]:
    """Return the sections that describe networks outside the cluster."""
    networks = [one for one in topology.incus.networks.values() if one.in_lan or one.type == "physical"]
    return [*networks, topology.uplink] if topology.uplink else [*networks]
