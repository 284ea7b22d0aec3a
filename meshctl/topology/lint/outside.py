"""Lint rules for networks without NAT and for IPv6 on the uplink."""

from collections.abc import Iterator
from ipaddress import IPv4Interface, IPv6Interface

from meshctl.topology.lint.rules import Hit, Severity, rule
from meshctl.topology.model import Topology
from meshctl.topology.positions import Path as YamlPath


@rule(Severity.ERROR)
def gateway6_scope(topology: Topology) -> Iterator[Hit]:
    """Check that the IPv6 gateway of an uplink is not a link-local address.

    The OVN routers take their addresses from the gateway's prefix. With addresses from `fe80::/10`, they could not
    receive replies from beyond the link.
    """
    places: list[tuple[YamlPath, IPv6Interface | None]] = [
        (("incus", "networks", name), one.gateway6) for name, one in topology.incus.networks.items()
    ]
    if topology.uplink:
        places.append((("uplink",), topology.uplink.gateway6))
    for where, gateway in places:
        if gateway and gateway.is_link_local:
            text = f"{gateway.ip} is link-local; use the router's address in the network's own prefix"
            yield (*where, "gateway6"), text


@rule(Severity.WARNING)
def network_without_nat(topology: Topology) -> Iterator[Hit]:
    """Check that every network without NAT is covered by a route of the uplink.

    Incus rejects a network without NAT whose subnet is outside the routes of its uplink. Add the subnet to
    `uplink.routes` or, with BGP, to `uplink.bgp.announce`.
    """
    uplink = topology.uplink
    if uplink is None:
        return
    routes = [*uplink.routes, *(uplink.bgp.announce if uplink.bgp else ())]
    for where, address in _addresses_without_nat(topology):
        network = address.network
        if not any(network[0] in route and network[-1] in route for route in routes):
            yield where, f"{network} has no NAT and is not covered by a route of the uplink (`uplink.routes`)"


def _addresses_without_nat(topology: Topology) -> Iterator[tuple[YamlPath, IPv4Interface | IPv6Interface]]:
    incus = topology.incus
    if incus.network_address6 and not incus.network_nat6:
        yield ("incus", "network_address6"), incus.network_address6
    for name, one in incus.networks.items():
        if one.type == "ovn" and one.uplink in {None, incus.uplink}:
            if one.address and not one.nat:
                yield ("incus", "networks", name, "address"), one.address
            if one.address6 and not one.translated6:
                yield ("incus", "networks", name, "address6"), one.address6
