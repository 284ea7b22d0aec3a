"""The names and addresses in a host's certificate. The S3 gateway and the status page serve the same one as OVN."""

from ipaddress import IPv4Address, IPv6Address

from meshctl.pki.ca import Authority
from meshctl.pki.issuing import Leaf
from meshctl.services.ceph.gateway_hosts import runs_gateway
from meshctl.topology import Node, Topology
from meshctl.topology.duties import page_servers


def for_clients(topology: Topology, node: Node) -> list[IPv4Address | IPv6Address | str]:
    """Return the names and addresses by which S3 clients and browsers reach the host over TLS."""
    gateway, floating = topology.ceph.gateway, topology.floating.all_names if topology.floating else ()
    addresses = [*floating, node.management_address or node.management]
    if gateway and gateway.tls and runs_gateway(topology, node):
        return [*gateway.names, *addresses]
    return addresses if node in page_servers(topology) else []


def required(topology: Topology, node: Node) -> set[str]:
    """Return the names and addresses for clients that a host's certificate must contain.

    A certificate that lacks any of them is replaced. The result is empty unless the topology sets `floating`, the
    gateway's `names` or `monitoring.page`. Until then, certificates from earlier meshctl releases are kept, although
    they lack the management address.
    """
    gateway = topology.ceph.gateway
    is_required = node in page_servers(topology) or (gateway and (gateway.names or topology.floating))
    return set(map(str, for_clients(topology, node))) if is_required else set()


def issue(authority: Authority, topology: Topology, node: Node) -> Leaf:
    """Issue a host's certificate. Raises SecretsError when the CA's key cannot be decrypted."""
    return authority.issue(node.name, [node.loopback, *for_clients(topology, node)])
