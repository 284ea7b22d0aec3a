"""Find and remove OSDs whose failed disk has been replaced with an empty disk."""

import json
from collections.abc import Collection, Mapping, Sequence

from meshctl.contract.membership import FAILURE_DETECTION, despite_errors
from meshctl.errors import RefusedError, WaitError
from meshctl.host.base import Host
from meshctl.services.ceph import osd_outage
from meshctl.services.disks import DiskFacts
from meshctl.services.parsing import parse_output, parser

from . import purge
from .disks import MOVED, first_empty
from .parse import ClusterOsds

_LISTS = (("ceph-volume", "raw", "list", "--format", "json"), ("ceph-volume", "lvm", "list", "--format", "json"))


async def lost_osds(host: Host, disks: Collection[DiskFacts], known: ClusterOsds) -> tuple[int, ...]:
    """Return the host's OSDs that are down and are not on any of the host's configured disks.

    The result is empty unless the host has an empty disk to use as a replacement. Raises RefusedError if such an OSD is
    found on a disk that is not in the topology.
    """
    empty = first_empty(host.name, disks, known)
    named = {osd.uuid for disk in disks for osd in disk.osds}
    missing = {
        uuid: osd.id
        for uuid, osd in known.osds.items()
        if not (osd.up or osd.new or uuid in named) and known.hosts.get(osd.id) == host.name
    }
    if not (empty and missing):
        return ()
    await refuse_if_elsewhere(host, missing, f"{empty.title} is empty")
    return tuple(sorted(missing.values()))


async def refuse_if_elsewhere(host: Host, missing: Mapping[str, int], seen: str) -> None:
    """Raise RefusedError if a disk of the host has one of the missing OSDs, which are given by UUID."""
    for uuid, device in (await _all_osd_devices(host) if missing else {}).items():
        if uuid in missing:
            what = f"{seen}, and osd.{missing[uuid]}, which is down, is on {device}, which is not in the topology"
            raise RefusedError(host.name, what, advice=MOVED)


def waiting_numbers(
    node: str, disks: Collection[DiskFacts], known: ClusterOsds, crush: Collection[int]
) -> tuple[int, ...]:
    """Return the IDs of the host's OSDs that are waiting for a new disk.

    An OSD is waiting if it is marked as destroyed, or if an interrupted run registered its ID again but did not prepare
    the new disk. `crush` holds the OSDs that CRUSH lists under a host. It distinguishes reused IDs from entirely new
    OSDs, which are not listed under a host yet.
    """
    named = {osd.uuid for disk in disks for osd in disk.osds}
    begun = {osd.id for uuid, osd in known.osds.items() if osd.new and not osd.up and uuid not in named}
    return tuple(sorted(osd for osd in {*known.destroyed, *(begun & {*crush})} if known.hosts.get(osd) == node))


async def remove_lost(host: Host, osds: Sequence[int], keep: Collection[int] = ()) -> None:
    """Purge the lost OSDs once all data is available without them.

    The OSDs in `keep` are marked as destroyed instead, so that new disks can reuse their IDs. Raises RefusedError if
    some data is unavailable, because the old disk may hold the last copy and may still be readable.
    """
    names = ", ".join(f"osd.{osd}" for osd in osds)
    try:
        served = despite_errors(lambda: osd_outage.pending_groups(host, osds))
        await host.until(f"placement groups to be active without {names}", served, timeout=FAILURE_DETECTION)
    except WaitError as error:
        raise RefusedError(
            host.name,
            f"the disk of {names} was lost, and some data is unavailable without it: {error.seen}",
            advice="If Ceph is still copying data (`ceph -s`), wait and run the command again. Otherwise, the last "
            "copy may be on the old disk, so put that disk back if it is still readable. "
            "`ceph health detail` shows what is missing.",
        ) from None
    await purge.purge(host, osds, reason=f"the disk of {names} was lost and replaced with an empty disk", keep=keep)


async def _all_osd_devices(host: Host) -> dict[str, str]:
    found: dict[str, str] = {}
    for argv, read in zip(_LISTS, (raw_osds, logical_osds), strict=True):
        listed = await host.query(argv, timeout=300)
        found |= parse_output(host.name, argv, read, listed.stdout)
    return found


@parser
def raw_osds(output: str) -> dict[str, str]:
    """Return the device of each OSD by UUID, from `ceph-volume raw list --format json`.

    If an OSD's data disk is missing, the output may list only its database device. Such an OSD is skipped.
    """
    return {uuid: osd["device"] for uuid, osd in json.loads(output).items() if "device" in osd}


@parser
def logical_osds(output: str) -> dict[str, str]:
    """Return the logical volume of each OSD by UUID, from `ceph-volume lvm list --format json`."""
    volumes = [volume for some in json.loads(output).values() for volume in some if volume["type"] == "block"]
    return {volume["tags"]["ceph.osd_fsid"]: volume["lv_path"] for volume in volumes}
