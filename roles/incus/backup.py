"""Back up the Incus database as SQL, together with the server and cluster certificates.

The SQL is written by the `.dump` command of incus-admin-sql(1), for reading with SQLite. Incus does not start if it is
given the dump as `patch.global.sql`. `meshctl restore-backup` recreates the objects through the API,
which also works with a different Incus version.
"""

from collections.abc import AsyncIterator

from meshctl.backup.incus import catalog
from meshctl.backup.incus.exports import IMAGES, LOCAL, exports, images
from meshctl.backup.incus.left_out import left_out
from meshctl.backup.incus.restore_plan import plan_restore
from meshctl.backup.incus.rollback import plan_rollback
from meshctl.backup.incus.volumes import volumes
from meshctl.contract.backup import Backup, Piece, files, output, piece
from meshctl.contract.cluster import Cluster
from meshctl.host.base import Host
from meshctl.topology import Node

from .census import HOME

_SQL = ("incus", "admin", "sql")
_LEADERLESS = 20.0
"""Timeout for a dump, in seconds. Without a database leader the command would block for a minute."""


async def shared_files(host: Host, cluster: Cluster) -> AsyncIterator[Piece]:
    """Yield a dump of the global database and the list of API objects. This requires a quorum."""
    del cluster
    yield await output(host, "incus/global.sql", [*_SQL, "global", ".dump"], seconds=_LEADERLESS)
    yield piece(catalog.FILE, catalog.encode(await catalog.list_with_snapshots(host)))


async def member_files(node: Node, host: Host, cluster: Cluster) -> AsyncIterator[Piece]:
    """Yield a dump of the member's local database, and the member's certificates and keys."""
    del node, cluster
    name = f"hosts/{host.name}/incus/local.sql"
    yield await output(host, name, [*_SQL, "local", ".dump"], seconds=_LEADERLESS)
    async for one in files(host, f"{HOME}/server.*", f"{HOME}/cluster.*"):
        yield one


BACKUP = Backup(
    shared=shared_files,
    own=member_files,
    volumes=volumes,
    data={LOCAL: exports, IMAGES: images},
    left_out=left_out,
    lost=plan_restore,
    set_aside=plan_rollback,
)
