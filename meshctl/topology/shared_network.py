"""Derive the protection of the mesh from its layout. Other machines can join a `segment`, but not a cable."""

from meshctl.topology.model import Topology


def shares_network(topology: Topology) -> bool:
    """Return whether the mesh runs through a switch to which other machines can be connected."""
    return any(cable.shared for cable in topology.cables)


def signs_ospf(topology: Topology) -> bool:
    """Return whether OSPF packets are to be signed."""
    if topology.ospf.authentication is None:
        return shares_network(topology)
    return topology.ospf.requires_signing


def encrypts_ceph(topology: Topology) -> bool:
    """Return whether Ceph's traffic is to be encrypted."""
    if topology.ceph.encryption is None:
        return shares_network(topology)
    return topology.ceph.encryption
