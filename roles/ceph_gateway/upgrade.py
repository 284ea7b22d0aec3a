"""Upgrade the object gateways, after the OSDs."""

from meshctl.contract.cluster import Cluster
from meshctl.contract.upgrade import Daemons, Upgrade
from meshctl.host.base import Host
from meshctl.services.floating import leave_election, rejoin_election
from meshctl.topology import Node, Topology

from .maintenance import drain, restore

PACKAGES = ("radosgw",)


async def restart(node: Node, host: Host, cluster: Cluster) -> None:
    """Restart the host's gateway. Hosts restart one at a time, so clients can always reach a gateway."""
    await leave_election(node, host, cluster)
    await drain(node, host, cluster)
    await restore(node, host, cluster)
    await rejoin_election(node, host, cluster)


def _has_gateways(topology: Topology) -> bool:
    return topology.ceph.gateway is not None


UPGRADE = Upgrade(
    uses=frozenset({"ceph_osd"}),
    packages=PACKAGES,
    daemons=(
        Daemons(
            "object gateways",
            ("ceph-radosgw@*.service",),
            PACKAGES,
            "clients use the gateways of other hosts meanwhile",
            restart,
            there=_has_gateways,
        ),
    ),
)
