"""A backup does not hold the object storage, and says so."""

from meshctl.contract.backup import Backup
from meshctl.contract.cluster import Cluster
from meshctl.services.ceph_usage import size, stored
from meshctl.topology.cephpools import BUCKETS


async def left_out(cluster: Cluster, _volumes: bool) -> list[str]:  # noqa: FBT001  (a callback's argument)
    """Name the objects with their size, and the keys, which a new cluster creates anew."""
    if cluster.topology.ceph.gateway is None:
        return []
    used = await stored(next(iter(cluster.hosts.values())))
    return [f"the S3 objects ({size(used.get(BUCKETS, 0))}) and the keys of the S3 users"]


BACKUP = Backup(left_out=left_out)
