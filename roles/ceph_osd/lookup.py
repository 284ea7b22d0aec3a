"""Find the OSDs that belong to a configured disk, even if the disk is missing."""

import asyncio
from collections.abc import Collection
from dataclasses import dataclass

from meshctl.contract.membership import FAILURE_DETECTION
from meshctl.host.base import Host
from meshctl.services.ceph import OSD_DUMP, OSD_TREE, ask, osd_outage
from meshctl.services.ceph.osdmap import Osd, addresses, buckets, destroyed, homes, osds_by_uuid
from meshctl.services.disks import DiskFacts, Verdict, judge_disk, read_disks
from meshctl.topology import Disk, Node

from . import lost, parse, purge
from .successor import METADATA
from .zapping import free_databases


@dataclass(frozen=True, slots=True)
class DiskOsds:
    """The disk found at a configured path, and the OSDs that belong to that path."""

    disk: DiskFacts
    verdict: Verdict
    osds: tuple[Osd, ...]
    """The OSDs on the disk. If the disk has no OSD, this field holds the OSD that has lost its disk instead."""
    here: bool
    """Whether the OSDs are on the disk that is now at this path."""
    former: parse.FormerDisk
    """The disk on which the first OSD in `osds` last ran."""

    @property
    def numbers(self) -> tuple[int, ...]:
        """The IDs of the OSDs."""
        return tuple(osd.id for osd in self.osds)

    @property
    def title(self) -> str:
        """A description of the disk for messages, with its model, serial number and slot if they are known."""
        slot = f" in slot {self.former.slot}" if self.former.slot else ""
        return f"{self.disk.title}{slot}" if self.here else str(self.former)


async def find_osds(node: Node, disk: Disk, host: Host) -> DiskOsds:
    """Return the disk that is at the configured path, and the OSDs that belong to that path."""
    reading = read_disks(host, [one.path for one in node.disks])
    disks, (dump, tree, metadata) = await asyncio.gather(reading, ask(host, OSD_DUMP, OSD_TREE, METADATA))
    osds, crush, former = dump.read(osds_by_uuid), tree.read(buckets), metadata.read(parse.former_disks)
    where = homes([node], dump.read(addresses), crush)
    known = parse.ClusterOsds(dump.read(parse.fsid), osds, where, {}, dump.read(destroyed))
    facts = disks[disk.path]
    on_disk = tuple(osds[label.uuid] for label in facts.osds if label.uuid in osds)
    verdict = judge_disk(facts, known.fsid, osds)
    if on_disk:
        return DiskOsds(facts, verdict, on_disk, True, former.get(on_disk[0].id, parse.FormerDisk()))
    named = {label.uuid for one in disks.values() for label in one.osds}
    missing_disk = {osd.id for uuid, osd in osds.items() if not (osd.up or osd.new or uuid in named)}
    own = sorted(osd for osd in missing_disk if where.get(osd) == node.name)
    missing = [*lost.waiting_numbers(node.name, disks.values(), known, crush), *own]
    likely = sorted(missing, key=lambda osd: not (osd in former and former[osd].was_at(disk.path)))[:1]
    osd = tuple(Osd(number, up=False, in_=False, new=False) for number in likely)
    return DiskOsds(
        facts, verdict, osd, False, former.get(likely[0], parse.FormerDisk()) if likely else parse.FormerDisk()
    )


async def stop_osds(node: Node, host: Host, found: DiskOsds) -> None:
    """Stop the OSDs, remove their units and databases from the host, and wait until the monitors mark them down."""
    records = [one for one in await purge.records(host) if one.osd in found.numbers] if not found.here else []
    labels = [label for label in found.disk.osds if label.osd in found.numbers]
    records += [
        purge.ConfiguredOsd("lvm" if one.lvm else "raw", one.osd, one.uuid) for one in labels if one.osd is not None
    ]
    await free_databases(node, host, records)
    await purge.clear_records(host, records, ())
    await wait_down(host, found.numbers)


async def wait_down(host: Host, osds: Collection[int]) -> None:
    await host.until("the disk's OSDs to be down", lambda: _up(host, osds), timeout=FAILURE_DETECTION)


async def _up(host: Host, osds: Collection[int]) -> str:
    (dump,) = await ask(host, OSD_DUMP)
    return ", ".join(f"osd.{osd} is up" for osd in sorted(dump.read(osd_outage.up_osds) & {*osds}))
