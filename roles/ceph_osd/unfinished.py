"""Remove what an interrupted or failed attempt to create the OSDs of a disk has left.

The disk is erased first, then its database device, and the entries in the OSD map last. The entries identify the
database, so the next run continues a cleanup that is interrupted too.
"""

from collections.abc import Collection, Mapping

from meshctl.host.base import Host
from meshctl.services.ceph import purge_new, tell
from meshctl.services.ceph.osdmap import Osd
from meshctl.services.disks import DiskFacts, has_mark, read_disks, untagged_volumes
from meshctl.topology import Disk

from . import purge, scripts
from .zapping import databases_on, untagged_databases, zap, zap_databases


def named_osds(disk: DiskFacts, fsid: str) -> list[str]:
    """Return the UUIDs of the OSDs on the disk, including those whose volumes have no tags yet."""
    untagged = untagged_volumes(disk, fsid, "block") or {}
    return [*(label.uuid for label in disk.osds), *untagged.values()]


def abandoned_osds(osds: Mapping[str, Osd], path: str, mark: str, found_on: Mapping[str, str]) -> dict[str, Osd]:
    """Return the OSDs that were registered for the disk at `path` and have never been up, by UUID.

    `found_on` has the path of each OSD that a disk of the same host names. That counts more than the mark, because a
    path can refer to a different disk after a reboot. The mark decides only for an OSD that is on none of those disks.
    """
    abandoned = {}
    for uuid, osd in osds.items():
        belongs_to_disk = found_on[uuid] == path if uuid in found_on else has_mark(uuid, mark)
        if belongs_to_disk and osd.new and not osd.up:
            abandoned[uuid] = osd
    return abandoned


async def erase_disk(host: Host, disk: DiskFacts, fsid: str) -> None:
    """Erase a disk whose verdict is UNFINISHED."""
    reason = _reason(disk.path)
    if disk.lvm:
        await zap(host, disk, fsid, reason=reason)
    else:
        await host.run(scripts.erase_raw_label(disk.path), reason=reason, timeout=scripts.SECONDS)


async def erase_database(host: Host, disk: Disk, uuids: Collection[str], fsid: str) -> None:
    """Erase the disk's database device if it belongs to one of the OSDs, or if ceph-volume has not tagged it yet."""
    if not disk.db:
        return
    device = (await read_disks(host, [disk.db]))[disk.db]
    if found := databases_on(device, uuids, fsid) or untagged_databases(device, fsid):
        await zap_databases(host, found, reason=_reason(disk.path))


async def forget_osds(host: Host, path: str, osds: Mapping[str, Osd], *, reused: Collection[int]) -> None:
    """Remove the directories of abandoned OSDs, and purge those whose IDs are not about to be reused."""
    for osd in osds.values():
        await purge.remove_directory(host, osd.id, reason=_reason(path))
    if commands := [purge_new(osd.id) for osd in osds.values() if osd.id not in reused]:
        await tell(host, commands, reason=_reason(path))


def _reason(path: str) -> str:
    return f"creating the OSD on {path} was interrupted"
