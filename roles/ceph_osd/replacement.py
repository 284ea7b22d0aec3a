"""Replacing an OSD's disk: whose it is, and how it leaves service. The new one gets the OSD's number in `role.py`."""

import asyncio
from collections.abc import Collection, Sequence
from dataclasses import dataclass

from meshctl.contract.cluster import Cluster
from meshctl.contract.membership import BACKFILL_TIMEOUT, FAILURE_DETECTION, despite_errors
from meshctl.contract.replacement import Place, Replacement
from meshctl.errors import RefusedError, WaitError
from meshctl.host.base import Host
from meshctl.services import copying, osd_outage
from meshctl.services.ceph import OSD_DUMP, OSD_TREE, Command, ask, tell
from meshctl.services.disks import DiskFacts, Verdict, describe, judge_disk, read_disks, smart_faults
from meshctl.services.osdmap import Osd, addresses, buckets, destroyed, homes, osds_by_uuid
from meshctl.services.units import units
from meshctl.topology import Disk, Node

from . import lost, parse, purge
from .successor import METADATA
from .zapping import free_databases

_MOVING = frozenset(
    {"backfilling", "backfill_wait", "recovering", "recovery_wait", "remapped", "peering", "activating", "unknown"}
)
"""States of placement groups whose copies are still on their way."""

_STUCK = frozenset({"backfill_toofull", "recovery_toofull", "backfill_unfound", "recovery_unfound"})


@dataclass(frozen=True, slots=True)
class Found:
    """What is at a path of the topology, and the OSDs whose place it is."""

    disk: DiskFacts
    verdict: Verdict
    osds: tuple[Osd, ...]
    """On the disk; where it has none, the one that misses its disk."""
    here: bool
    """Whether they are on the disk."""
    former: parse.Former
    """Where the first of them ran last."""

    @property
    def numbers(self) -> tuple[int, ...]:
        """The OSDs' numbers."""
        return tuple(osd.id for osd in self.osds)


async def place(node: Node, disk: Disk, host: Host, cluster: Cluster) -> Place:
    """The OSD at this path, or the one that lost the disk which was there.

    Raises RefusedError when none did, and when the new disk isn't there yet.
    """
    found = await _find(node, disk, host)
    wiped = disk.path in cluster.wiped(node) and found.verdict not in {Verdict.MISSING, Verdict.UNUSABLE}
    names = tuple(f"osd.{osd}" for osd in found.numbers)
    if found.here:
        signs = await _signs(host, found)
        return Place(names, _named(found), signs or ("nothing shows that it fails",), ready=wiped, works=not signs)
    if not found.osds:
        raise RefusedError(
            node.name,
            f"no OSD of {node.name} misses its disk, so {disk.path} replaces none: it {found.verdict.value}",
            advice=f"`meshctl bootstrap {cluster.topology.source}` makes an OSD on an empty disk.",
        )
    if not (wiped or found.verdict is Verdict.EMPTY):
        raise RefusedError(
            node.name,
            f"{names[0]} has lost its disk, {found.former}, and there is no new one: {disk.path} {found.verdict.value}",
            advice=_insert(node, disk, found, str(cluster.topology.source)),
        )
    return Place(names, str(found.former), (f"{names[0]} is down", f"{found.disk.title} is in its place"), ready=True)


async def retire(node: Node, disk: Disk, host: Host, cluster: Cluster) -> None:
    """Take the disk's OSDs out, wait until Ceph can do without them, stop and destroy them; their numbers stay.

    Nothing is left to do where the disk is missing already: the new one's OSD sees to it.
    """
    del cluster
    found = await _find(node, disk, host)
    if not found.here:
        return
    running = [osd.id for osd in found.osds if osd.up]
    if running:
        await _drain(node, host, running)
    else:
        await _served(node, host, found.numbers)
    reason = f"{disk.path} is being replaced"
    labels = [label for label in found.disk.osds if label.osd in found.numbers]
    records = [purge.Record("lvm" if one.lvm else "raw", one.osd, one.uuid) for one in labels if one.osd is not None]
    await free_databases(node, host, records)
    await purge.clear_records(host, records, ())
    await host.until("its OSDs to be down", lambda: _up(host, found.numbers), timeout=FAILURE_DETECTION)
    await purge.purge(host, found.numbers, reason=reason, keep=found.numbers)


async def _find(node: Node, disk: Disk, host: Host) -> Found:
    looked = read_disks(host, [one.path for one in node.disks])
    disks, (dump, tree, metadata) = await asyncio.gather(looked, ask(host, OSD_DUMP, OSD_TREE, METADATA))
    osds, crush, former = dump.read(osds_by_uuid), tree.read(buckets), metadata.read(parse.former_disks)
    where = homes([node], dump.read(addresses), crush)
    known = parse.Known(dump.read(parse.fsid), osds, where, {}, dump.read(destroyed))
    at = disks[disk.path]
    on_it = tuple(osds[label.uuid] for label in at.osds if label.uuid in osds)
    verdict = judge_disk(at, known.fsid, osds)
    if on_it:
        return Found(at, verdict, on_it, True, former.get(on_it[0].id, parse.Former()))
    named = {label.uuid for one in disks.values() for label in one.osds}
    missing_disk = {osd.id for uuid, osd in osds.items() if not (osd.up or osd.new or uuid in named)}
    own = sorted(osd for osd in missing_disk if where.get(osd) == node.name)
    missing = [*lost.waiting_numbers(node.name, disks.values(), known, crush), *own]
    likely = sorted(missing, key=lambda osd: not (osd in former and former[osd].was_at(disk.path)))[:1]
    osd = tuple(Osd(number, up=False, in_=False, new=False) for number in likely)
    return Found(at, verdict, osd, False, former.get(likely[0], parse.Former()) if likely else parse.Former())


async def _signs(host: Host, found: Found) -> tuple[str, ...]:
    """What shows that the disk has to be replaced; nothing where its OSD has never run, because it is the new one."""
    if any(osd.new for osd in found.osds):
        return ()
    services = {f"ceph-osd@{osd}.service": f"osd.{osd}" for osd in found.numbers}
    told, seen = await asyncio.gather(smart_faults(host, [found.disk.path]), units(host, *services))
    signs = [f"SMART: {fault}" for fault in told.get(found.disk.path, ())]
    signs += [f"{name} fails whenever it starts" for unit, name in services.items() if seen[unit].state == "failed"]
    return (*signs, *(f"osd.{osd.id} was taken out" for osd in found.osds if not osd.in_))


def _named(found: Found) -> str:
    slot = f" in slot {found.former.slot}" if found.former.slot else ""
    return f"{found.disk.title}{slot}"


def _insert(node: Node, disk: Disk, found: Found, source: str) -> str:
    if found.verdict in {Verdict.MISSING, Verdict.UNUSABLE}:
        return (
            f"Put an empty disk in its place and run it again. Where that has another name, write it into {source} "
            f"instead of {disk.path}: `lsblk -o NAME,MODEL,SERIAL,SIZE` and /dev/disk/by-id on {node.name} have it."
        )
    return (
        f"On it: {describe(found.disk)}. If that is the old disk, put the new one in its place. To use this one, run "
        f"it again with --wipe {node.name}:{disk.path}, which destroys what is on it."
    )


async def _drain(node: Node, host: Host, osds: Sequence[int]) -> None:
    """Let Ceph copy what it can elsewhere while they serve. Where no other disk may have it, the other copies do."""
    (told,) = await ask(host, {"prefix": "osd ok-to-stop", "ids": [str(osd) for osd in osds], "to": "mgr"}, ok=None)
    if told.status:
        said = told.error.strip() or "`ceph osd ok-to-stop` says no"
        raise RefusedError(node.name, f"some data would not be served without it: {said}", advice=_WAIT)
    names = ", ".join(f"osd.{osd}" for osd in osds)
    out: Command = {"prefix": "osd out", "ids": [str(osd) for osd in osds]}
    await tell(host, [out], reason=f"the disk of {names} is being replaced: its data moves to others")
    moving = despite_errors(lambda: _moving(node, host, osds))
    await copying.wait(host, f"the data of {names} to move", moving, seconds=BACKFILL_TIMEOUT)


_WAIT = "`ceph -s` shows what Ceph copies: wait for it, and run it again. `ceph health detail` says what is missing."


async def _moving(node: Node, host: Host, osds: Collection[int]) -> str:
    """What still needs these OSDs; "" when Ceph says that they may be destroyed, or has copied all that it can."""
    safe: Command = {"prefix": "osd safe-to-destroy", "ids": [str(osd) for osd in osds], "to": "mgr"}
    dump, groups, told = await ask(host, OSD_DUMP, osd_outage.GROUPS, safe, ok=None)
    if told.status == 0:
        return ""
    states = groups.read(osd_outage.acting)
    parts = {name: set(state.split("+")) for name, (state, _) in states.items()}
    if stuck := sorted(name for name, state in parts.items() if state & _STUCK):
        raise RefusedError(node.name, f"{stuck[0]} can't move: it is {states[stuck[0]][0]}", advice=_WAIT)
    late = [name for name, (_, acts) in states.items() if acts & {*osds} or parts[name] & _MOVING]
    return f"{len(late)} of {len(states)} placement groups" if late else osd_outage.unreported(dump, states)


async def _served(node: Node, host: Host, osds: Collection[int]) -> None:
    try:
        served = despite_errors(lambda: osd_outage.waiting(host, osds))
        await host.until("placement groups without it", served, timeout=FAILURE_DETECTION)
    except WaitError as error:
        raise RefusedError(node.name, f"not all data is served without it: {error.seen}", advice=_WAIT) from None


async def _up(host: Host, osds: Collection[int]) -> str:
    (dump,) = await ask(host, OSD_DUMP)
    return ", ".join(f"osd.{osd} is up" for osd in sorted(dump.read(osd_outage.up_osds) & {*osds}))


REPLACEMENT = Replacement(
    uses=frozenset({"ceph_mgr"}),  # it counts the placement groups
    place=place,
    retire=retire,
)
