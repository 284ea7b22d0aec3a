"""The DNS zone of `incus.domain`, and the addresses through which the hosts serve it."""

from dataclasses import dataclass
from ipaddress import IPv4Address, IPv6Address

from meshctl.topology.model import Node, Topology
from meshctl.topology.networks import ZoneSection

TRANSFER_PORT = 8853
"""The port on 127.0.0.1 from which a host's name server gets the zone, unless `incus.zone_transfers` is set."""

_PEERS = {"peers.meshctl4.address": "127.0.0.1", "peers.meshctl6.address": "::1"}
"""The zone's settings that let each host's own name server transfer it."""


@dataclass(frozen=True, slots=True)
class Listener:
    """The address and port of the DNS server of Incus, which offers only zone transfers."""

    address: IPv4Address | IPv6Address
    port: int


def transfer_listener(topology: Topology, node: Node) -> Listener | None:
    """Return where a member offers zone transfers, or None if nothing needs them."""
    if port := topology.incus.zone_transfers:
        return Listener(node.loopback, port)
    return Listener(IPv4Address("127.0.0.1"), TRANSFER_PORT) if topology.incus.domain else None


def all_zones(topology: Topology) -> dict[str, ZoneSection]:
    """Return the zones of `incus.zones`, and that of `incus.domain`, which may be one of them."""
    zones = dict(topology.incus.zones)
    if domain := topology.incus.domain:
        section = zones.get(domain, ZoneSection())
        zones[domain] = section.model_copy(update={"config": _PEERS | section.config})
    return zones
