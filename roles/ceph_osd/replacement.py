"""Identify the OSD of a disk that is being replaced, and take it out of service.

`role.py` then creates an OSD with the same ID on the new disk.
"""

import asyncio
from collections.abc import Collection, Sequence

from meshctl.contract.cluster import Cluster
from meshctl.contract.membership import BACKFILL_TIMEOUT, FAILURE_DETECTION, despite_errors
from meshctl.contract.replacement import Place, Replacement
from meshctl.errors import RefusedError, WaitError
from meshctl.host.base import Host
from meshctl.services.ceph import OSD_DUMP, Command, ask, copying, osd_outage, tell
from meshctl.services.disks import Verdict, describe, smart_faults
from meshctl.services.incus.osd_machines import delete_machine
from meshctl.services.systemd.units import units
from meshctl.topology import Disk, Node

from . import purge, shrinking, virtual
from .lookup import DiskOsds, find_osds, stop_osds, wait_down

_MOVING = frozenset({"backfilling", "backfill_wait", "recovering", "recovery_wait", "peering", "activating", "unknown"})
"""The states of a placement group whose data is still being copied."""

_STUCK = frozenset({"backfill_toofull", "recovery_toofull", "backfill_unfound", "recovery_unfound"})


async def place(node: Node, disk: Disk, host: Host, cluster: Cluster) -> Place:
    """Return the OSD at the disk's path, or the OSD whose failed disk was at that path.

    Raises RefusedError if there is no such OSD, or if the new disk is not installed yet.
    """
    found = await (virtual.find_osds(disk, host) if disk.vm else find_osds(node, disk, host))
    wiped = disk.path in cluster.wiped(node) and found.verdict not in {Verdict.MISSING, Verdict.UNUSABLE}
    names = tuple(f"osd.{osd}" for osd in found.numbers)
    if found.here:
        signs = await _failure_signs(host, found)
        signs += tuple(f"osd.{osd.id} is down" for osd in found.osds if disk.vm and not (osd.up or osd.new))
        return Place(names, found.title, signs or ("the disk shows no sign of failure",), ready=wiped, works=not signs)
    if not found.osds:
        raise RefusedError(
            node.name,
            f"no OSD of {node.name} has lost its disk, so there is nothing to replace: "
            f"{disk.path} {found.verdict.value}",
            advice=f"`meshctl bootstrap {cluster.topology.source}` creates an OSD on an empty disk.",
        )
    if not (wiped or found.verdict in {Verdict.EMPTY, Verdict.UNFINISHED, Verdict.OURS}):
        raise RefusedError(
            node.name,
            f"{names[0]} has lost its disk, {found.former}, and there is no replacement: "
            f"{disk.path} {found.verdict.value}",
            advice=_new_disk_advice(node, disk, found, str(cluster.topology.source)),
        )
    return Place(
        names, str(found.former), (f"{names[0]} is down", f"{found.disk.title} is installed in its place"), ready=True
    )


async def retire(node: Node, disk: Disk, host: Host, cluster: Cluster) -> None:
    """Mark the disk's OSDs out, wait until Ceph no longer needs them, then stop and destroy them.

    The OSD IDs stay reserved for the new disk. If the old disk is already missing, its OSDs are cleaned up later, when
    the new OSD is created.
    """
    if disk.vm:
        await _retire_machine(node, disk, host, cluster)
        return
    found = await find_osds(node, disk, host)
    if not found.here:
        return
    await _wait_until_spare(cluster, node, host, found)
    reason = f"{disk.path} is being replaced"
    await stop_osds(node, host, found)
    await purge.purge(host, found.numbers, reason=reason, keep=found.numbers)
    if held := [f"osd.{osd.id}" for osd in found.osds if osd.held]:
        await tell(
            host, [{"prefix": "osd unset-group", "flags": "noup", "who": held}], reason="the new OSD must come up"
        )


async def _retire_machine(node: Node, disk: Disk, host: Host, cluster: Cluster) -> None:
    """Remove the OSDs of a disk with `vm`, and its virtual machine unless that already serves the new disk.

    A new machine registers a new OSD, so the old ID is kept only while the old disk is installed.
    """
    found = await virtual.find_osds(disk, host)
    await _wait_until_spare(cluster, node, host, found)
    if found.here or found.verdict is not Verdict.OURS:
        await delete_machine(host, disk)
    await wait_down(host, found.numbers)
    kept = found.numbers if found.here and disk.path not in cluster.wiped(node) else ()
    await purge.purge(host, found.numbers, reason=f"{disk.path} is being replaced", keep=kept)


async def _wait_until_spare(cluster: Cluster, node: Node, host: Host, found: DiskOsds) -> None:
    if running := [osd.id for osd in found.osds if osd.up]:
        await _drain(cluster, node, host, running)
    else:
        await _wait_until_served(node, host, found.numbers)


async def _failure_signs(host: Host, found: DiskOsds) -> tuple[str, ...]:
    """Return the symptoms that indicate that the disk has failed or is failing.

    The result is empty if the disk's OSD has never run, because such a disk is new.
    """
    if any(osd.new for osd in found.osds):
        return ()
    services = {f"ceph-osd@{osd}.service": f"osd.{osd}" for osd in found.numbers}
    faults, seen = await asyncio.gather(smart_faults(host, [found.disk.path]), units(host, *services))
    signs = [f"SMART: {fault}" for fault in faults.get(found.disk.path, ())]
    signs += [f"{name} fails whenever it starts" for unit, name in services.items() if seen[unit].state == "failed"]
    signs += [f"osd.{osd.id} is kept down" for osd in found.osds if osd.held]
    return (*signs, *(f"osd.{osd.id} was marked out" for osd in found.osds if not osd.in_))


def _new_disk_advice(node: Node, disk: Disk, found: DiskOsds, source: str) -> str:
    if found.verdict in {Verdict.MISSING, Verdict.UNUSABLE}:
        return (
            "Install an empty disk and run the command again. If the new disk has a different path, "
            f"put that path in {source} "
            f"instead of {disk.path}. To find the path, "
            f"see `lsblk -o NAME,MODEL,SERIAL,SIZE` and /dev/disk/by-id on {node.name}."
        )
    return (
        f"The disk contains: {describe(found.disk)}. If it is the old disk, replace it. To use this disk, run "
        f"the command again with --wipe {node.name}:{disk.path}, which destroys its contents."
    )


async def _drain(cluster: Cluster, node: Node, host: Host, osds: Sequence[int]) -> None:
    """Mark the running OSDs out, and wait while Ceph copies their data to other disks.

    Data that has no other eligible disk is not copied. That data has one copy fewer until the new disk is in use.
    """
    (answer,) = await ask(host, {"prefix": "osd ok-to-stop", "ids": [str(osd) for osd in osds], "to": "mgr"}, ok=None)
    if answer.status:
        message = answer.error.strip() or "`ceph osd ok-to-stop` reports that stopping is not safe"
        raise RefusedError(node.name, f"some data would be unavailable without this disk: {message}", advice=_WAIT)
    names = ", ".join(f"osd.{osd}" for osd in osds)
    out: Command = {"prefix": "osd out", "ids": [str(osd) for osd in osds]}
    await tell(host, [out], reason=f"the disk of {names} is being replaced: its data moves to other disks")
    moving = despite_errors(lambda: _move_progress(node, host, osds))
    await copying.Copying(cluster, host, f"the data of {names} to move", moving).wait(seconds=BACKFILL_TIMEOUT)


_WAIT = (
    "Wait until Ceph has finished copying data (`ceph -s`), then run the command again. "
    "`ceph health detail` shows what is missing."
)


async def _move_progress(node: Node, host: Host, osds: Collection[int]) -> str:
    """Describe the data that is still moving off the OSDs.

    Returns "" once the OSDs are safe to destroy, or Ceph has copied all the data that it can.
    """
    dump, groups, answer = await ask(host, OSD_DUMP, osd_outage.GROUPS, osd_outage.safe_to_destroy(osds), ok=None)
    if answer.status == 0:
        return ""
    states = groups.read(osd_outage.acting)
    parts = {name: set(state.split("+")) for name, (state, _) in states.items()}
    if stuck := sorted(name for name, state in parts.items() if state & _STUCK):
        raise RefusedError(
            node.name, f"placement group {stuck[0]} cannot move: it is {states[stuck[0]][0]}", advice=_WAIT
        )
    pending = [name for name, (_, acts) in states.items() if is_moving(parts[name], on_old_disk=bool(acts & {*osds}))]
    return f"{len(pending)} of {len(states)} placement groups" if pending else osd_outage.unreported(dump, states)


def is_moving(state: set[str], *, on_old_disk: bool) -> bool:
    """Return whether a placement group has yet to finish moving off the old disk.

    If no other disk is eligible for a placement group, it stays on the old disk in the state `clean+remapped`. Such a
    placement group counts as finished.

    >>> [is_moving(one, on_old_disk=True) for one in ({"clean"}, {"remapped", "backfilling"}, {"clean", "remapped"})]
    [True, True, False]
    """
    return bool(state & _MOVING) or (on_old_disk and not {"clean", "remapped"} <= state)


async def _wait_until_served(node: Node, host: Host, osds: Collection[int]) -> None:
    try:
        served = despite_errors(lambda: osd_outage.pending_groups(host, osds))
        await host.until("placement groups to be active without this disk", served, timeout=FAILURE_DETECTION)
    except WaitError as error:
        raise RefusedError(
            node.name, f"some data is unavailable without this disk: {error.seen}", advice=_WAIT
        ) from None


REPLACEMENT = Replacement(
    uses=frozenset({"ceph_mgr"}),  # the manager reports the placement groups
    place=place,
    retire=retire,
    leaving=shrinking.leaving,
    remove=shrinking.remove,
)
