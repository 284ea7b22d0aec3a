"""The names and addresses in a host's certificate. The S3 gateway serves the same certificate as OVN."""

from ipaddress import IPv4Address, IPv6Address

from meshctl.pki.ca import Authority
from meshctl.pki.issuing import Leaf
from meshctl.services.ceph.gateway_hosts import runs_gateway
from meshctl.topology import Node, Topology


def for_clients(topology: Topology, node: Node) -> list[IPv4Address | IPv6Address | str]:
    """Return the names and addresses by which S3 clients reach the host over TLS."""
    gateway = topology.ceph.gateway
    if not (gateway and gateway.tls and runs_gateway(topology, node)):
        return []
    floating = topology.floating.all_names if topology.floating else ()
    return [*gateway.names, *floating, node.management_address or node.management]


def required(topology: Topology, node: Node) -> set[str]:
    """Return the S3 gateway names and addresses that a host's certificate must contain.

    A certificate that lacks any of them is replaced. The result is empty unless the topology sets `floating` or the
    gateway's `names`. Until then, certificates from earlier meshctl releases are kept, although they lack the
    management address.
    """
    gateway = topology.ceph.gateway
    return set(map(str, for_clients(topology, node))) if gateway and (gateway.names or topology.floating) else set()


def issue(authority: Authority, topology: Topology, node: Node) -> Leaf:
    """Issue a host's certificate. Raises SecretsError when the CA's key cannot be decrypted."""
    return authority.issue(node.name, [node.loopback, *for_clients(topology, node)])
