"""Remove the OSD daemons from a host, and erase the disks that hold OSDs of this cluster."""

from collections.abc import Iterable

from meshctl.contract.cluster import Cluster
from meshctl.contract.removal import Removal
from meshctl.host.base import Host
from meshctl.services.ceph.fsid import configured_fsid
from meshctl.services.disks import DiskFacts, Verdict, describe, judge_disk, read_disks
from meshctl.services.systemd.removal import erase, stop
from meshctl.services.together import together
from meshctl.topology import Node

from . import purge
from .zapping import Databases, databases_on, untagged_databases, zap, zap_databases

_MOUNTED = ("sh", "-c", 'for at in /var/lib/ceph/osd/*; do if mountpoint -q "$at"; then echo "$at"; fi; done')


async def holdings(node: Node, host: Host, cluster: Cluster) -> list[str]:
    """List the configured disks that hold an OSD of this cluster, and their database devices."""
    del cluster
    found = await _disks(node, host)
    db_devices = await _databases(node, host, found)
    return [
        *(f"{disk.title}: {describe(disk)}" for disk in found),
        *(f"{one.device.title}: the database of an OSD" for one in db_devices),
    ]


async def remove(node: Node, host: Host, cluster: Cluster) -> None:
    """Stop the OSDs, then erase their disks. Disks with other contents are left alone."""
    del cluster
    reason = "the cluster is being destroyed"
    await stop(host, "ceph-osd.target", "ceph-osd@*", "meshctl-osd@*", reason=reason)
    doomed = await _disks(node, host)
    if mounted := (await host.query(_MOUNTED)).stdout.split():
        await host.run(["umount", "--", *mounted], reason=reason)
    # The OSDs' disks are erased last, because their labels identify the databases.
    for one in await _databases(node, host, doomed):
        await zap_databases(host, one, reason=f"destroys the database of an OSD on {one.device.title}")
    await together(*(_empty(host, disk) for disk in doomed))
    await erase(host, "/etc/ceph/meshctl-osd", reason=reason)


async def _empty(host: Host, disk: DiskFacts) -> None:
    reason = f"destroys everything on {disk.title}: {describe(disk)}"
    await zap(host, disk, await configured_fsid(host), reason=reason)


async def _databases(node: Node, host: Host, disks: Iterable[DiskFacts]) -> list[Databases]:
    """Return the database volumes of the host's OSDs.

    The OSDs are found both on `disks` and in the host's boot configuration. An OSD whose disk has failed appears only
    in the boot configuration. The result includes the volumes that an interrupted bootstrap has not tagged.
    """
    if not (paths := [disk.db for disk in node.disks if disk.db]):
        return []
    started = {record.uuid for record in await purge.records(host)}
    uuids = started | {osd.uuid for disk in disks for osd in disk.osds}
    devices, fsid = (await read_disks(host, paths)).values(), await configured_fsid(host)
    found = (databases_on(device, uuids, fsid) or untagged_databases(device, fsid) for device in devices)
    return [one for one in found if one]


async def _disks(node: Node, host: Host) -> list[DiskFacts]:
    if not node.disks:
        return []
    known = await configured_fsid(host)
    found = await read_disks(host, [disk.path for disk in node.disks])
    return [disk for disk in found.values() if judge_disk(disk, known) is Verdict.OURS]


REMOVAL = Removal(holdings=holdings, remove=remove)
