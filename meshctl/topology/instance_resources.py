"""Look up the storage pools and networks that the entries of `incus.instances` refer to."""

from ipaddress import IPv4Interface, IPv6Interface

from meshctl.topology.instances import Entry, InstanceDisk
from meshctl.topology.model import Topology


def volume_pool(topology: Topology, entry: Entry, disk: InstanceDisk) -> str:
    """Return the storage pool of a disk other than the root disk."""
    project = topology.incus.projects.get(entry.project)
    return disk.pool or next(iter(project.pools if project else ()), topology.incus.remote_pool)


def is_local_pool(topology: Topology, pool: str) -> bool:
    """Return whether the topology configures a pool on the hosts' own disks."""
    section = topology.incus.storage.get(pool)
    return not (section.ceph or section.cephfs) if section else pool == topology.incus.local_pool


def has_own_networks(topology: Topology, entry: Entry) -> bool:
    """Return whether an instance's project has networks of its own, instead of those of the project `default`."""
    project = topology.incus.projects.get(entry.project)
    return bool(project and project.uplinks)


def network_type(topology: Topology, entry: Entry, network: str) -> str:
    """Return the type of an instance's network. The networks outside `incus.networks` are OVN networks."""
    section = topology.incus.networks.get(network)
    return section.type if section and not has_own_networks(topology, entry) else "ovn"


def is_lan(topology: Topology, entry: Entry, network: str) -> bool:
    """Return whether a network is part of the LAN, where Incus does not assign addresses."""
    section = topology.incus.networks.get(network)
    return bool(section and section.in_lan) and not has_own_networks(topology, entry)


def has_fixed_lan_address(topology: Topology, entry: Entry) -> bool:
    """Return whether cloud-init must configure the instance's network interfaces."""
    return any(nic.addresses and is_lan(topology, entry, nic.network) for nic in entry.section.networks.values())


def routers(topology: Topology, entry: Entry, network: str) -> dict[int, IPv4Interface | IPv6Interface]:
    """Return the router addresses of a network by IP version, as far as the topology configures them."""
    incus, project = topology.incus, topology.incus.projects.get(entry.project)
    found: tuple[IPv4Interface | IPv6Interface | None, ...] = ()
    if project and project.uplinks:
        if own := project.own_networks.get(network):
            found = own.address, own.address6
    elif section := incus.networks.get(network):
        found = section.address or section.gateway, section.address6 or section.gateway6
    elif network == incus.network:
        found = topology.overlay
    return {one.version: one for one in found if one}


def may_route(entry: Entry) -> bool:
    """Return whether an instance has a second interface, without which a router's address would be a mistake."""
    return len(entry.section.networks) + len(entry.section.devices) > 1


def has_guest_as_router(topology: Topology, network: str) -> bool:
    """Return whether an instance has the gateway address of a `lan` network, alone or shared with others."""
    section = topology.incus.networks[network]
    gateways = {one.ip for one in (section.gateway, section.gateway6) if one}
    nics = (nic for one in topology.incus.instances.values() for nic in one.networks.values())
    return any(nic.network == network and (nic.router or gateways.intersection(nic.addresses)) for nic in nics)
