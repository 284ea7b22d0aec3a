"""Remove the gateway from a host. The objects themselves are stored on the OSDs."""

from meshctl.backup.archives.streams import LISTINGS
from meshctl.contract.cluster import Cluster
from meshctl.contract.removal import Removal
from meshctl.host.base import Host
from meshctl.services.ceph.gateway_hosts import gateway_unit
from meshctl.services.systemd.removal import erase, give_back, present, stop
from meshctl.services.tls import GATEWAY_COPY
from meshctl.topology import Node

from .gateways import drop_in, key_directory


async def remove(node: Node, host: Host, cluster: Cluster) -> None:
    """Stop the gateway and remove its key."""
    del cluster
    if paths := await present(host, key_directory(node), GATEWAY_COPY):
        reason = "the cluster is being destroyed"
        await stop(host, "ceph-radosgw.target", gateway_unit(node), reason=reason)
        await give_back(host, [drop_in(node)], reason=reason)  # even if the topology no longer has gateways
        # These paths are removed last, because they show the next run that the removal is unfinished.
        await erase(host, LISTINGS, *paths, reason=reason)


REMOVAL = Removal(remove=remove)
