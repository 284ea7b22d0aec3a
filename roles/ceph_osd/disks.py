"""Whether an OSD may be made on the disks that the topology names."""

from collections.abc import Collection

from meshctl.errors import FormerSelfError, HostError, RefusedError
from meshctl.services.disks import DiskFacts, Verdict, describe, judge_disk, obstacle
from meshctl.topology import Node

from .parse import Known

MOVED = (
    "Names like /dev/sdb may change at a reboot. `meshctl discover` shows the lasting ones, under "
    "/dev/disk/by-id; name all of the host's OSD disks by them."
)
"""What to do about an OSD on a disk that the topology doesn't name."""


def decide(host: str, disk: DiskFacts, known: Known) -> Verdict:
    """Whether a disk is EMPTY, or has an OSD of this cluster (OURS, UNFINISHED).

    Raises RefusedError when anything else is on it, HostError when it can't be used.
    """
    verdict, contents = judge_disk(disk, known.fsid, known.osds), describe(disk)
    if verdict in {Verdict.EMPTY, Verdict.OURS, Verdict.UNFINISHED}:
        return verdict
    if verdict in {Verdict.MISSING, Verdict.UNUSABLE}:
        advice = f"`lsblk` and `dmesg` on {host} say more. If it has died, put an empty disk in its place."
        raise HostError(host, f"{disk.title} {verdict.value}: {contents}", advice=advice)
    before = "If its data is not needed,"
    if verdict is Verdict.PURGED:
        contents = ", ".join(f"osd.{osd.osd}, {osd.uuid}" for osd in disk.osds if osd.uuid not in known.osds)
    if verdict is Verdict.DAMAGED:
        ran = next(known.osds[osd.uuid].id for osd in disk.osds if osd.uuid in known.osds)
        contents = f"osd.{ran} has run on it, and its BlueStore label is incomplete"
        before = f"If `ceph osd safe-to-destroy {ran}` agrees: ceph osd purge {ran} --yes-i-really-mean-it; then"
    _, by_hand = obstacle(disk) or ("", f"{before} the same command with --wipe {host}:{disk.path} destroys it.")
    raise RefusedError(host, f"{disk.title} {verdict.value}: {contents}", advice=by_hand)


def first_empty(host: str, disks: Collection[DiskFacts], known: Known) -> DiskFacts | None:
    """A disk on which an OSD would be made. Raises as `decide` does."""
    return next((disk for disk in disks if decide(host, disk, known) is Verdict.EMPTY), None)


def refuse_moved(host: str, disks: Collection[DiskFacts], known: Known) -> None:
    """Raise RefusedError when a disk is empty while an OSD of this host runs on one that the topology doesn't name.

    A name like /dev/sdb may be another disk's after a reboot: the wrong disk would be used.
    """
    named = {osd.uuid for disk in disks for osd in disk.osds}
    running = {uuid: osd.id for uuid, osd in known.osds.items() if osd.up and known.hosts.get(osd.id) == host}
    unnamed = sorted(running[uuid] for uuid in running.keys() - named)
    empty = first_empty(host, disks, known)
    if unnamed and empty:
        osds = ", ".join(f"osd.{osd}" for osd in unnamed)
        raise FormerSelfError(
            host, f"{empty.title} is empty, and {osds} runs on a disk that the topology doesn't name", advice=MOVED
        )


def unlisted(node: Node, disks: Collection[DiskFacts], known: Known) -> list[str]:
    """Return a note for each OSD that runs on a disk which the topology does not name."""
    named = {osd.uuid for disk in disks for osd in disk.osds}
    running = (osd.id for uuid, osd in known.osds.items() if osd.up and uuid not in named and not node.vm_disks)
    return [
        f"osd.{osd} runs on a disk of {node.name} that the topology does not name. To remove it, add the disk again "
        f"(`ceph osd metadata {osd}` shows it) and run `meshctl disk remove`"
        for osd in sorted(running)
        if known.hosts.get(osd) == node.name
    ]
