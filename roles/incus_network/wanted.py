"""Build the Incus server settings and network definitions from the topology."""

from meshctl.contract.cluster import Cluster
from meshctl.services.incus.creation import Wanted
from meshctl.services.incus.network_members import uplink_settings
from meshctl.services.incus.overlay import mtu
from meshctl.topology import Topology, endpoint
from meshctl.topology.domain import transfer_listener

from . import bgp, definitions
from .nb import connection
from .uplink_config import anycast, ingress, physical_settings

PREFIX = "network.ovn."


def settings(topology: Topology, ca: str, certificate: str, key: str) -> dict[str, str]:
    """Return the `network.ovn.*` settings with which Incus connects to OVN. The `client_key` value is a secret."""
    values = {
        "northbound_connection": connection(topology),
        "ca_cert": ca,
        "client_cert": certificate,
        "client_key": key,
    }
    return {PREFIX + name: value for name, value in values.items()}


def name_servers(topology: Topology) -> dict[str, dict[str, str]]:
    """Return each member's `core.dns_address`, the address from which other DNS servers can transfer the zones."""
    listeners = {node.name: transfer_listener(topology, node) for node in topology.nodes}
    return {name: {"core.dns_address": endpoint(one.address, one.port)} for name, one in listeners.items() if one}


def uplink(topology: Topology) -> Wanted | None:
    """Return the physical uplink network with each host's NIC, or None if the topology has no uplink."""
    if topology.uplink is None:
        return None
    config = physical_settings(topology.uplink, bgp.announced_prefixes(topology)) | bgp.uplink(topology)
    config |= ingress(topology, topology.incus.uplink) | anycast(topology)
    parents = {node.name: uplink_settings(node) for node in topology.nodes}
    return Wanted("networks", topology.incus.uplink, "physical", config, parents)


def overlay(topology: Topology) -> Wanted:
    """Return the OVN network that every cluster has. Without an uplink, this network is isolated."""
    addresses = {f"ipv{address.version}.address": str(address) for address in topology.overlay}
    config = {
        "network": topology.uplink_network or "none",
        "ipv4.address": "none",
        "ipv4.nat": "true" if topology.uplink_network else "false",
        "ipv6.address": "none",
        "bridge.mtu": str(mtu(topology)),
    } | addresses
    if "ipv6.address" in addresses:
        config["ipv6.nat"] = "true" if topology.uplink_network and topology.incus.network_nat6 else "false"
    if topology.incus.domain:
        config["dns.zone.forward"] = topology.incus.domain
    return Wanted("networks", topology.incus.network, "ovn", config, {node.name: {} for node in topology.nodes})


def all_networks(topology: Topology) -> list[Wanted]:
    """Return the uplink network, the default OVN network and the networks in `incus.networks`."""
    return [one for one in (uplink(topology), overlay(topology), *definitions.networks(topology)) if one]


def earlier_versions(cluster: Cluster, network: Wanted) -> list[Wanted]:
    """Return the definitions of this network in earlier topologies that differ from its current definition."""
    return [one for old in cluster.earlier for one in all_networks(old) if one.name == network.name and one != network]
