"""Render the nftables rules that control access to a host's services."""

from collections.abc import Iterable, Mapping, Sequence
from functools import partial
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, collapse_addresses, ip_network

from meshctl.services.network.routers import vrrp_device
from meshctl.services.templates import environment
from meshctl.topology import Node, Topology
from meshctl.topology.ports import closed, served

from .nas import nas_rules

Prefix = IPv4Network | IPv6Network

LINK_LOCAL = IPv6Network("fe80::/10")


def rules(topology: Topology, node: Node) -> str:
    """Render meshctl's nftables table as a file for `nft -f`."""
    own = mesh_prefixes(topology)
    uplink, instances = _uplink_nics(topology, node), _instance_bridges(topology)
    peers = _peer_prefixes(topology)
    api = [topology.incus.port] if node.single_address and topology.incus.api == "management" else []
    return environment(__package__).get_template("firewall.nft.j2").render(
        nics=sorted({port.nic for port in node.own_ports}),
        lan=node.lan_ports,
        lan_nics=node.lan_interfaces,
        mesh=by_family(own),
        sources=by_family([*own, LINK_LOCAL]),
        clients=by_family([*topology.firewall.clients, *_osd_vm_prefixes(topology)]),
        served=[*served(topology), *api],
        closed=partial(closed, topology),
        uplink=uplink,
        instances=instances,
        outside=[*uplink, *instances],
        bridges=[name for name, network in topology.incus.networks.items() if network.type == "bridge"],
        peers=by_family(peers),
        trusted=by_family([*own, *peers]),
        nas=nas_rules(topology),
        nas_clients=by_family(topology.firewall.nas_clients),
        providers=providers(topology),
        management=node.management_address,
        ssh=topology.ssh.port,
    )  # fmt: skip


def mesh_prefixes(topology: Topology) -> list[Prefix]:
    """Return all prefixes of the mesh, including those of individual cables and of OSD virtual machines."""
    cables = (cable.prefix for cable in topology.cables if cable.prefix)
    prefixes = [*topology.prefixes.values(), topology.loopbacks, *cables, *_osd_vm_prefixes(topology)]
    if topology.nodes[0].single_address:  # Other machines of the LAN have addresses in the loopbacks' prefix.
        return [*(one for one in prefixes if one != topology.loopbacks), *map(ip_network, topology.loopback_addresses)]
    return prefixes


def _peer_prefixes(topology: Topology) -> list[Prefix]:
    """Return the known addresses of the hosts outside the mesh, and those of their BGP peers."""
    addresses = [node.management_address for node in topology.nodes if node.management_address]
    addresses += [one.ip for node in topology.nodes for one in node.uplink_addresses]
    if topology.floating:
        addresses.append(topology.floating.address)
    return [ip_network(address) for address in (*addresses, *providers(topology))]


def _osd_vm_prefixes(topology: Topology) -> list[Prefix]:
    """Return the addresses of the virtual machines that run OSDs.

    The firewall cannot match these machines by interface name, because Incus chooses the names of their host-side NICs.
    """
    return [IPv4Network(disk.vm) for disk in topology.vm_disks if disk.vm]


def providers(topology: Topology) -> list[IPv4Address | IPv6Address]:
    """Return the addresses of the provider's routers, which are the hosts' BGP peers."""
    bgp = topology.uplink.bgp if topology.uplink else None
    return [address for provider in bgp.providers.values() for address in provider.addresses] if bgp else []


def by_family(prefixes: Iterable[Prefix]) -> Mapping[str, Sequence[Prefix]]:
    """Group prefixes by nftables family (`ip` or `ip6`), omitting empty families."""
    prefixes = list(prefixes)
    four = list(collapse_addresses(prefix for prefix in prefixes if isinstance(prefix, IPv4Network)))
    six = list(collapse_addresses(prefix for prefix in prefixes if isinstance(prefix, IPv6Network)))
    return {family: found for family, found in (("ip", four), ("ip6", six)) if found}


def _uplink_nics(topology: Topology, node: Node) -> list[str]:
    """Return the uplink's NICs, or an empty list if the uplink may also be the management network."""
    uplink = topology.uplink
    if uplink is None or not node.uplink_nic or node.lan_bridge:
        return []
    address = node.management_address  # None for a DNS name, which may resolve to any address.
    if not uplink.bgp and (address is None or any(address in gateway.network for gateway in uplink.gateways)):
        return []
    return [node.uplink_nic, *([vrrp_device(uplink.bgp.vrrp)] if uplink.bgp and uplink.bgp.vrrp else [])]


def _instance_bridges(topology: Topology) -> list[str]:
    """Return the bridges that connect only a host's own instances.

    OVN networks are not included, because they have no route to the host.
    """
    return [name for name, network in topology.incus.networks.items() if network.type == "bridge" and not network.nic]
