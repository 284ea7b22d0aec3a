"""Compute how much of a host's memory is reserved for the system and daemons, and is thus unavailable to instances."""

from meshctl.agent.instances.capacity import GIB, MIB, Reservation
from meshctl.topology import Node, Topology

SYSTEM = 1536 * MIB
"""The memory reserved for the system, FRR, OVN, Incus, and Ceph's monitor and manager. They use 1150 MiB when idle."""
METADATA_SERVER, GATEWAY = GIB, 256 * MIB


def reservation(topology: Topology, node: Node) -> Reservation:
    """Return the memory that a host reserves for the system and the cluster's daemons.

    OSDs that run in virtual machines are not included, because their memory is counted as instance memory.
    """
    if topology.incus.reserved_memory is not None:
        return Reservation(topology.incus.reserved_memory)
    ceph, osds = topology.ceph, sum(disk.osds for disk in node.disks)
    fixed = SYSTEM + METADATA_SERVER * bool(ceph.filesystems) + GATEWAY * bool(ceph.gateway)
    return Reservation(fixed + osds * ceph.osd_memory_target) if ceph.osd_memory_target else Reservation(fixed, osds)
