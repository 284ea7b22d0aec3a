"""Render the nftables rules that control access to a host's services."""

from collections.abc import Iterable, Mapping, Sequence
from functools import partial
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, collapse_addresses, ip_network

from meshctl.services.network.routers import vrrp_device
from meshctl.services.templates import environment
from meshctl.topology import Node, Topology
from meshctl.topology import instance_reach as reach
from meshctl.topology.instance_reach import Prefix
from meshctl.topology.lans import lan_attachments, may_be_management_network, patch_port
from meshctl.topology.ports import closed, served

from .nas import nas_rules

LINK_LOCAL = IPv6Network("fe80::/10")


def rules(topology: Topology, node: Node) -> str:
    """Render meshctl's nftables tables as a file for `nft -f`."""
    own = reach.mesh_prefixes(topology)
    uplink, instances = _uplink_nics(topology, node), _instance_bridges(topology)
    peers = [*reach.outer_addresses(topology), *map(ip_network, providers(topology))]
    api = [topology.incus.port] if node.single_address and topology.incus.api == "management" else []
    return environment(__package__).get_template("firewall.nft.j2").render(
        lan=node.lan_ports,
        lan_nics=node.lan_interfaces,
        mesh=by_family(own),
        sources=_host_sources(topology, node),
        # Incus chooses the names of the NICs of the OSDs' virtual machines, so only their addresses identify them.
        clients=by_family([*topology.firewall.clients, *reach.osd_vm_prefixes(topology)]),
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
        **_instance_facts(topology, node),
    )  # fmt: skip


def _host_sources(topology: Topology, node: Node) -> list[tuple[list[str], Mapping[str, Sequence[Prefix]]]]:
    """Return the mesh's NICs with the source addresses that identify a host on them.

    A switch can have other machines, so only the hosts' own addresses count there, and not their whole subnets.
    """
    cabled = sorted({port.nic for port in node.own_ports if not port.shared})
    switched = [port for port in node.own_ports if port.shared]
    peers = [ip_network(address) for port in switched for address in (port.peer_ip, str(port.peer_loopback))]
    cables = [cable.prefix for cable in topology.cables if cable.prefix and not cable.shared]
    found = [
        (cabled, by_family([*reach.mesh_prefixes(topology), LINK_LOCAL])),
        (sorted({port.nic for port in switched}), by_family([*peers, *cables])),
    ]
    return [(nics, sources) for nics, sources in found if nics]


def _instance_facts(topology: Topology, node: Node) -> dict[str, object]:
    """Return the template's values for the rules that limit instances behind NAT, tenants and instances in a LAN."""
    networks = topology.incus.networks
    nat = {version: bridges for version in (4, 6) if (bridges := reach.nat_bridges(topology, version))}
    tenants = [name for name in reach.tenant_networks(topology) if name in networks and networks[name].type == "bridge"]
    lans = lan_attachments(topology, node)
    return {
        "nat": nat,
        "tenants": tenants,
        "limited": sorted({*nat.get(4, ()), *nat.get(6, ()), *tenants}),
        "hosts": by_family(reach.host_prefixes(topology)),
        "outer": by_family(reach.outer_addresses(topology)),
        "forbidden": by_family(reach.closed_prefixes(topology)),
        "private": by_family(reach.private_prefixes(topology)),
        "published": reach.published_ports(topology),
        "nas_ports": reach.NAS_PORTS,
        "offered": by_family(_offered_behind_bridges(topology)),
        "routers": reach.router_ranges(topology),
        "patches": [patch_port(one.network) for one in lans],
        "home_patches": [patch_port(one.network) for one in lans if may_be_management_network(topology, node, one)],
    }


def _offered_behind_bridges(topology: Topology) -> list[Prefix]:
    """Return the addresses that are published on an uplink, which can be a NAT bridge."""
    networks = topology.incus.networks.values()
    offered = [ip_network(listen) for one in networks for listen in (*one.forwards, *one.load_balancers)]
    offered += [prefix for project in topology.incus.projects.values() for prefix in project.addresses or ()]
    for one in networks:
        if one.type == "ovn" and one.address and not one.nat:
            offered.append(one.address.network)
        if one.type == "ovn" and one.address6 and not one.translated6:
            offered.append(one.address6.network)
    return offered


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
    """Return the bridges that connect only a host's own instances, or whose machines are all behind NAT.

    OVN networks are not included, because they have no route to the host.
    """
    bridges = {name: one for name, one in topology.incus.networks.items() if one.type == "bridge"}
    return [name for name, one in bridges.items() if not one.nic or reach.is_nat_bridge(one, 4)]
