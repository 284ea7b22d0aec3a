"""Lint rules for fixed addresses of instances that the cluster also uses for something else."""

from collections.abc import Iterator
from ipaddress import IPv4Address, IPv6Address

from meshctl.topology.instance_resources import is_lan
from meshctl.topology.instances import entries
from meshctl.topology.lint.rules import Hit, Severity, rule
from meshctl.topology.model import Topology
from meshctl.topology.positions import Path as YamlPath
from meshctl.topology.values import AddressRange

Address = IPv4Address | IPv6Address


@rule(Severity.ERROR)
def instance_address_taken(topology: Topology) -> Iterator[Hit]:
    """Check that no instance in the LAN has an address of an OVN router, a forward or the cluster itself.

    Each OVN network with an uplink takes the next address from the start of `uplink.range`. If two devices share an
    address, packets go to the device that answered last.
    """
    for where, address in _lan_addresses(topology):
        if use := next(_uses(topology, address), ""):
            yield where, f"{address} is {use}"


@rule(Severity.WARNING)
def instance_address_in_range(topology: Topology) -> Iterator[Hit]:
    """Check that the fixed addresses of instances in the LAN are outside `uplink.range` and `uplink.range6`.

    Such an address works only until Incus assigns it to the router of a new OVN network.
    """
    for where, address in _lan_addresses(topology):
        for key, span in _ranges(topology, address):
            yield where, f"{address} is in {key} {span}, so a new OVN network can take it; change one of the two"


def _lan_addresses(topology: Topology) -> Iterator[tuple[YamlPath, Address]]:
    for entry in entries(topology.incus.instances):
        for name, nic in entry.section.networks.items():
            if is_lan(topology, entry, nic.network):
                yield from ((("incus", "instances", entry.key, "networks", name), one) for one in nic.addresses)


def _ranges(topology: Topology, address: Address) -> Iterator[tuple[str, AddressRange]]:
    """Yield the key and the value of the uplink's range, if it contains the address."""
    if uplink := topology.uplink:
        spans = (("uplink.range", uplink.range), ("uplink.range6", uplink.range6))
        yield from ((key, span) for key, span in spans if span and address in span)


def _uses(topology: Topology, address: Address) -> Iterator[str]:
    """Yield what else has the address, with a way out."""
    networks, uplink = topology.incus.networks, topology.incus.uplink
    routers = 1 + sum(one.type == "ovn" and one.uplink in {None, uplink} for one in networks.values())
    for key, span in _ranges(topology, address):
        if int(address) - int(span.first) < routers:
            yield f"in {key} {span} and belongs to an OVN router; choose an address outside the range"
    if topology.floating and address == topology.floating.address:
        yield "the floating address; choose another address"
    for name, network in networks.items():
        if address in network.forwards or address in network.load_balancers:
            yield f"used by a forward or load balancer of {name}; choose another address"
    for node in topology.nodes:
        if any(one.ip == address for one in node.uplink_addresses):
            yield f"the address of {node.name} on the uplink; choose another address"
