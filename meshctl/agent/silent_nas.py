"""End the NFS requests that keep a host from shutting down.

A hard mount waits for its server indefinitely, and a process with unwritten data cannot even be killed. Linux can
cancel the requests of an NFS mount since 6.5. It has no such switch for SMB.
"""

import logging
from dataclasses import dataclass

from . import mount_table
from .instances.mobility import SHARES
from .system import System

PATIENCE = 120
"""The seconds for which a NAS may be silent during a shutdown before its unwritten data is given up."""
_NFS_PORT = 2049

_log = logging.getLogger(__name__)


@dataclass(frozen=True)
class NfsMount:
    """The device number of an NFS mount, and the endpoint of its server."""

    device: str
    address: str
    port: int


def nfs_mounts(mountinfo: str) -> dict[str, NfsMount]:
    """Return the NFS mounts of the shares and of their nested exports, by mount point."""
    mounts = {}
    for row in mount_table.rows(mountinfo):
        options = dict(option.partition("=")[::2] for option in row[-1].split(","))
        if row[4].startswith(f"{SHARES}/") and row[-3] in {"nfs", "nfs4"} and "addr" in options:
            mounts[row[4]] = NfsMount(row[2], options["addr"], int(options.get("port", 0)) or _NFS_PORT)
    return mounts


class SilentNas:
    """The NFS mounts that the host has had. They outlive their mount points as long as an instance uses them."""

    def __init__(self, system: System) -> None:
        self._system = system
        self._mounts: dict[str, NfsMount] = {}
        self._silent_since: dict[str, float] = {}

    def remember(self, mountinfo: str) -> None:
        """Record the current mounts, which systemd detaches at the beginning of a shutdown."""
        self._mounts |= nfs_mounts(mountinfo)

    def cancel_overdue(self) -> None:
        """Cancel the requests of each mount whose server has been silent for too long. Call this only in a shutdown."""
        for point, mount in list(self._mounts.items()):
            if self._system.accepts_connections(mount.address, mount.port):
                self._silent_since.pop(point, None)
            elif self._silence(point) >= PATIENCE:
                _log.warning("%s does not answer, so the unwritten data of %s is given up", mount.address, point)
                del self._mounts[point]
                self._system.path(f"/sys/fs/nfs/{mount.device}/shutdown").write_text("1")

    def _silence(self, point: str) -> float:
        now = self._system.monotonic()
        return now - self._silent_since.setdefault(point, now)
