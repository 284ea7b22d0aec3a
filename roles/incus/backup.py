"""Incus' database as SQL, and the certificates by which members and clients know the cluster.

`.dump` is Incus' own way (incus-admin-sql(1)); Incus can read it again as `/var/lib/incus/database/patch.global.sql`
at its start. `restore-backup` goes by the objects as the API has them (`saved/`), which other versions take as well.
"""

from collections.abc import AsyncIterator

from meshctl.contract.backup import Backup, Piece, files, output, piece
from meshctl.contract.cluster import Cluster
from meshctl.host.base import Host
from meshctl.topology import Node

from .census import HOME
from .saved import catalog
from .saved.exports import IMAGES, LOCAL, exports, images
from .saved.lacking import lost
from .saved.left_out import left_out
from .saved.volumes import volumes

_SQL = ("incus", "admin", "sql")
_LEADERLESS = 20.0
"""Seconds; without a leader it would block for a minute."""


async def shared(host: Host, cluster: Cluster) -> AsyncIterator[Piece]:
    """The database that all members share. Needs a quorum."""
    del cluster
    yield await output(host, "incus/global.sql", [*_SQL, "global", ".dump"], seconds=_LEADERLESS)
    yield piece(catalog.FILE, catalog.encode(await catalog.with_snapshots(host, await catalog.look(host))))


async def own(node: Node, host: Host, cluster: Cluster) -> AsyncIterator[Piece]:
    """The member's own database, and its certificates with their keys."""
    del node, cluster
    name = f"hosts/{host.name}/incus/local.sql"
    yield await output(host, name, [*_SQL, "local", ".dump"], seconds=_LEADERLESS)
    async for one in files(host, f"{HOME}/server.*", f"{HOME}/cluster.*"):
        yield one


BACKUP = Backup(
    shared=shared, own=own, volumes=volumes, data={LOCAL: exports, IMAGES: images}, left_out=left_out, lost=lost
)
