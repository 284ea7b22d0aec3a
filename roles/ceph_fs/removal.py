"""Remove the metadata server from a host. The CephFS files themselves are stored on the OSDs."""

from meshctl.backup.archives.streams import LISTINGS
from meshctl.contract.cluster import Cluster
from meshctl.contract.removal import Removal
from meshctl.host.base import Host
from meshctl.services.systemd.removal import erase, present, stop
from meshctl.topology import Node

from .servers import key_directory


async def remove(node: Node, host: Host, cluster: Cluster) -> None:
    """Stop the metadata server and remove its key."""
    del cluster
    if paths := await present(host, key_directory(node)):
        reason = "the cluster is being destroyed"
        await stop(host, "ceph-mds.target", "ceph-mds@*", reason=reason)
        await erase(host, LISTINGS, *paths, reason=reason)


REMOVAL = Removal(remove=remove)
