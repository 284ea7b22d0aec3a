"""Erase the disks of OSDs and their database devices."""

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass

from meshctl.host.base import Host
from meshctl.services.ceph.fsid import configured_fsid
from meshctl.services.disks import DiskFacts, empty, read_disks, untagged_volumes
from meshctl.services.systemd.removal import stop
from meshctl.topology import Node

from . import scripts
from .purge import ConfiguredOsd


@dataclass(frozen=True, slots=True)
class Databases:
    """The BlueStore databases that selected OSDs keep on one device.

    `volumes` lists their logical volumes. If there are none, the whole device is erased.
    """

    device: DiskFacts
    volumes: tuple[str, ...] = ()

    @property
    def alone(self) -> bool:
        """Whether the device holds nothing but these databases."""
        return not self.device.ceph_volumes and len(self.device.other_volumes) == len(self.volumes)


def databases_on(device: DiskFacts, osds: Collection[str], fsid: str | None) -> Databases | None:
    """Return the databases on a device that belong to the given OSD UUIDs and cluster, or None."""
    if any(osd.database and osd.uuid in osds for osd in device.osds):
        return Databases(device)
    found = tuple(name for name, osd in device.databases.items() if osd.uuid in osds and osd.fsid == fsid)
    return Databases(device, found) if found else None


def untagged_databases(device: DiskFacts, fsid: str | None) -> Databases | None:
    """Return what an interrupted ceph-volume of this cluster has left on a database device before tagging it."""
    volumes = untagged_volumes(device, fsid, "db")
    return None if volumes is None or device.osds else Databases(device, tuple(volumes))


async def databases(node: Node, host: Host, osds: Collection[str]) -> list[Databases]:
    """Return the databases of the given OSDs on all configured database devices of the host."""
    if not (paths := [disk.db for disk in node.disks if disk.db]):
        return []
    devices, fsid = (await read_disks(host, paths)).values(), await configured_fsid(host)
    return [found for device in devices if (found := databases_on(device, osds, fsid))]


async def zap(host: Host, disk: DiskFacts, fsid: str | None, *, reason: str) -> None:
    """Erase the OSDs on a disk, and remove each of their volume groups that is not shared. Partitions are kept."""
    volumes = [*disk.ceph_volumes, *(untagged_volumes(disk, fsid, "block") or ())]
    if volumes:
        await _zap(host, disk, volumes if disk.partition else (disk.path,), reason)
    else:
        await empty(host, disk, reason)


async def zap_databases(host: Host, found: Databases, *, reason: str) -> None:
    """Remove the given databases from a device. Other databases and the partition are kept."""
    if found.volumes:
        await _zap(host, found.device, found.volumes, reason)
    else:
        await empty(host, found.device, reason)


async def _zap(host: Host, device: DiskFacts, targets: Sequence[str], reason: str) -> None:
    """Run `ceph-volume lvm zap --destroy` on a device or on its logical volumes.

    To erase a partition, pass the logical volumes on it. If the partition itself is passed, ceph-volume deletes it from
    the partition table.
    """
    argv = scripts.locked(device.path, ["ceph-volume", "lvm", "zap", "--destroy", *targets])
    await host.run(argv, reason=reason, timeout=scripts.SECONDS)


async def free_databases(node: Node, host: Host, replaced: Iterable[ConfiguredOsd]) -> None:
    """Erase the BlueStore databases of the replaced OSDs, so that the new OSDs can reuse the database devices.

    `replaced` contains the records from which the host starts those OSDs at boot. Call this function before deleting
    the records. On a device without LVM, a database can be identified only by the OSD UUID in its record.
    """
    services = {record.uuid: f"ceph-osd@{record.osd}.service" for record in replaced}
    if found := await databases(node, host, services) if services else []:
        await stop(host, *services.values(), reason="the OSD's disk is being replaced", disable=False)
        for one in found:
            await zap_databases(
                host, one, reason=f"{one.device.title} has the database of an OSD that is being replaced"
            )
