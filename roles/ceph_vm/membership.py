"""Wait for the data of a new host or disk, whose OSD starts only after Incus."""

from meshctl.contract.cluster import Cluster
from meshctl.contract.membership import Membership
from meshctl.host.base import Host
from meshctl.services.ceph import osd_outage
from meshctl.topology import Node


async def wait_recovered(node: Node, _host: Host, cluster: Cluster) -> None:
    if node.vm_disks:
        await osd_outage.wait_refilled(node, cluster)


MEMBERSHIP = Membership(uses=frozenset({"ceph_mgr"}), wait_recovered=wait_recovered)
