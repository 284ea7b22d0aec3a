"""The names and addresses in the certificates of the status page and S3."""

from meshctl.pki.issuing import Name
from meshctl.services.ceph.gateway_hosts import runs_gateway
from meshctl.topology import Node, Topology
from meshctl.topology.duties import page_servers


def serves_s3(topology: Topology, node: Node) -> bool:
    """Return whether the host runs a gateway that may use TLS."""
    gateway = topology.ceph.gateway
    return gateway is not None and gateway.tls is not False and runs_gateway(topology, node)


def https_servers(topology: Topology) -> list[Node]:
    """Return the hosts that need a certificate for browsers or S3 clients."""
    return [node for node in topology.nodes if node in page_servers(topology) or serves_s3(topology, node)]


def management_name(node: Node) -> Name:
    """Return the host's management address, or its DNS name as certificates spell it."""
    return node.management_address or node.management.lower().rstrip(".")


def host_names(topology: Topology, node: Node) -> list[Name]:
    """Return the names and addresses by which clients reach the host. The gates and backups use its loopback."""
    names: list[Name] = [node.name, node.loopback, management_name(node)]
    if topology.floating:
        names += topology.floating.all_names
    if topology.ceph.gateway and serves_s3(topology, node):
        names += topology.ceph.gateway.names
    return list(dict.fromkeys(names))


def cluster_names(topology: Topology) -> list[Name]:
    """Return the names and addresses for which the HTTPS CA is valid."""
    return list(dict.fromkeys(name for node in topology.nodes for name in host_names(topology, node)))
