"""Determine which hosts run an S3 gateway, and by which names clients reach the gateways."""

from meshctl.topology import Node, Topology


def runs_gateway(topology: Topology, node: Node) -> bool:
    """Return whether a host runs an S3 gateway. A witness runs one only if `ceph.gateway.nodes` lists it."""
    gateway = topology.ceph.gateway
    return gateway is not None and gateway.on(node.name) and (bool(gateway.nodes) or not node.witness)


def gateway_unit(node: Node) -> str:
    """Return the name of the gateway's systemd unit."""
    return f"ceph-radosgw@rgw.{node.name}.service"


def shared_name(topology: Topology) -> str:
    """Return the name or address that leads to any working gateway, or "" if none is configured."""
    gateway, floating = topology.ceph.gateway, topology.floating
    if gateway and gateway.names:
        return str(gateway.names[0])
    return str(floating.address) if floating else ""
