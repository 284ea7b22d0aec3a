"""A backup does not hold the files in CephFS, and says so."""

from meshctl.contract.backup import Backup
from meshctl.contract.cluster import Cluster
from meshctl.services.ceph_usage import size, stored
from meshctl.topology.cephpools import filesystem_pools


async def left_out(cluster: Cluster, _volumes: bool) -> list[str]:  # noqa: FBT001  (a callback's argument)
    """Name each file system with its size."""
    names = cluster.topology.ceph.filesystems
    used = await stored(next(iter(cluster.hosts.values()))) if names else {}
    pools = {name: filesystem_pools(cluster.topology, name)[1].name for name in names}
    return [f"the files in the CephFS {name} ({size(used.get(pool, 0))})" for name, pool in pools.items()]


BACKUP = Backup(left_out=left_out)
