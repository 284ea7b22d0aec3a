"""Replace the names of instances in forwards and load balancers by their fixed addresses."""

from collections.abc import Mapping
from dataclasses import replace
from ipaddress import IPv4Address, IPv6Address

from meshctl.topology.incus_section import Incus
from meshctl.topology.instances import entries
from meshctl.topology.networks import BalancerSection, ForwardSection, NetworkSection, PortTarget

Address = IPv4Address | IPv6Address


def with_backend_addresses(incus: Incus) -> Incus:
    """Return the section with each name resolved that has a fixed address. A lint rule reports the others."""
    networks = {name: _resolved_network(incus, name, network) for name, network in incus.networks.items()}
    return incus.model_copy(update={"networks": networks}) if networks != incus.networks else incus


def _resolved_network(incus: Incus, name: str, network: NetworkSection) -> NetworkSection:
    update = {
        key: {listen: _resolved_listener(one, _addresses(incus, name, listen.version)) for listen, one in found.items()}
        for key, found in (("forwards", network.forwards), ("load_balancers", network.load_balancers))
        if any(port.guests for one in found.values() for port in one.ports)
    }
    return network.model_copy(update=update)


def _addresses(incus: Incus, network: str, version: int) -> dict[str, Address]:
    """Return the fixed address of each instance in a network."""
    return {
        str(entry): address
        for entry in entries(incus.instances)
        for nic in entry.section.networks.values()
        for address in nic.addresses
        if nic.network == network and address.version == version
    }


def _resolved_listener(
    section: ForwardSection | BalancerSection, known: Mapping[str, Address]
) -> ForwardSection | BalancerSection:
    return section.model_copy(update={"ports": [_resolved_port(port, known) for port in section.ports]})


def _resolved_port(port: PortTarget, known: Mapping[str, Address]) -> PortTarget:
    addresses = (*port.addresses, *(known[name] for name in port.guests if name in known))
    return replace(port, addresses=addresses, guests=tuple(name for name in port.guests if name not in known))
