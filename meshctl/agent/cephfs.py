"""Write the pending data of CephFS, and unmount it, before Ceph stops.

Stopping a container does not flush its CephFS volumes, because they belong to the one mount of their pool. A mount that
is left until the end of a shutdown loses that data, and waits for Ceph forever.
"""

import logging

from . import release
from .system import System

FLUSH = 120
"""The timeout for flushing or unmounting one file system, in seconds."""

_log = logging.getLogger(__name__)


def close(system: System) -> None:
    """Flush every CephFS of this host, and unmount those of Incus. A failure is only logged."""
    for mount in _mounts(system):
        try:
            system.run("sync", "--file-system", mount.place, seconds=FLUSH)
            if release.is_ceph_volume(mount):
                system.run("umount", "--no-canonicalize", mount.place, seconds=FLUSH)
        except OSError as error:
            _log.warning("could not close the CephFS on %s: %s", mount.place, error)


def abort(system: System) -> None:
    """Detach the remaining mounts of Incus without waiting for Ceph, which discards their pending data."""
    release.try_each(lambda mount: release.unmount(system, mount), filter(release.is_ceph_volume, _mounts(system)))


def _mounts(system: System) -> list[release.Mount]:
    return [mount for mount in reversed(release.mounts(system)) if mount.kind == "ceph"]
