"""Back up OVN's northbound and southbound databases.

`ovsdb-client backup` reads a consistent snapshot in one transaction, even from a follower. The result is a standalone
file that `ovsdb-client restore` can load into a running cluster, and from which `ovsdb-tool create-cluster` can create
a new cluster.
"""

from collections.abc import AsyncIterator

from meshctl.contract.backup import Backup, Piece, output
from meshctl.contract.cluster import Cluster
from meshctl.host.base import Host
from meshctl.topology import Node

from .databases import databases


async def database_snapshots(host: Host, cluster: Cluster) -> AsyncIterator[Piece]:
    """Yield a snapshot of the northbound and southbound databases. This works without quorum."""
    host = next((cluster.host(node) for node in cluster.topology.voters if node.name in cluster.hosts), host)
    for database in databases(cluster.topology):
        argv = ["ovsdb-client", "-t", "20", "backup", database.socket, database.schema]
        yield await output(host, f"ovn/{database.schema}.db", argv)


async def raft_status(node: Node, host: Host, cluster: Cluster) -> AsyncIterator[Piece]:
    """Yield a voter's Raft status for both databases, as text."""
    if not node.voter:
        return
    for database in databases(cluster.topology):
        yield await output(host, f"hosts/{host.name}/ovn/{database.schema}.status", database.status())


BACKUP = Backup(shared=database_snapshots, own=raft_status)
