"""Find the OSDs of a disk that a virtual machine serves. They are known by the machine's address."""

import asyncio
import json

from meshctl.host.base import Host
from meshctl.services.ceph import OSD_DUMP, ask
from meshctl.services.ceph.osdmap import Osd, addresses, osds_by_uuid
from meshctl.services.disks import Verdict, judge_disk, read_disks
from meshctl.services.incus.osd_machines import is_passed_through
from meshctl.services.parsing import parser
from meshctl.topology import Disk

from . import lost, parse
from .lookup import DiskOsds


async def find_osds(disk: Disk, host: Host) -> DiskOsds:
    """Return the OSDs that the disk's virtual machine ran on earlier disks, or else its current OSD.

    Both exist if the machine has booted with a new disk, on which it creates an OSD by itself. Raises RefusedError if
    an earlier OSD is on another disk of the host.
    """
    reading = read_disks(host, [disk.path]), ask(host, OSD_DUMP), is_passed_through(host, disk)
    disks, (dump,), hidden = await asyncio.gather(*reading)
    facts, by_uuid = disks[disk.path], dump.read(osds_by_uuid)
    osds = {one.id: one for one in by_uuid.values()}
    ran = [osd for osd in dump.read(in_order_of_start) if dump.read(addresses).get(osd) == str(disk.vm)]
    current = {by_uuid[label.uuid].id for label in facts.osds if label.uuid in by_uuid}
    current |= {osd for osd in ran if osd in osds and (osds[osd].up or (hidden and osd == ran[-1]))}
    verdict = Verdict.OURS if current else judge_disk(facts, dump.read(parse.fsid), by_uuid)
    earlier = [osd for osd in ran if osd not in current]
    missing = {uuid: one.id for uuid, one in by_uuid.items() if one.id in earlier}
    await lost.refuse_if_elsewhere(host, missing, f"{disk.path} {verdict.value}")
    found = tuple(osds.get(osd, Osd(osd, up=False, in_=False, new=False)) for osd in earlier or sorted(current))
    return DiskOsds(facts, verdict, found, bool(current) and not earlier, parse.FormerDisk())


@parser
def in_order_of_start(osd_dump: str) -> list[int]:
    """Return the OSDs in `ceph osd dump`, ending with the one that came up last."""
    return [one["osd"] for one in sorted(json.loads(osd_dump)["osds"], key=lambda one: one["up_from"])]
