"""Check that the OSDs on each disk are running and match the topology."""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace

from meshctl.contract.advice import bootstrap_first
from meshctl.contract.role import Problem
from meshctl.services.ceph.osdmap import Osd
from meshctl.services.disks import DiskFacts, describe
from meshctl.topology import Disk, Node

from .parse import Places


def with_unit_states(osds: Mapping[str, Osd], running: Collection[str]) -> dict[str, Osd]:
    """Return the OSDs, counting an OSD as up only if its systemd unit is running.

    Ceph relies on OSDs to report each other's failures. If all OSDs stop at once, Ceph therefore continues to list them
    as up for 15 minutes.
    """
    return {uuid: replace(osd, up=osd.up and f"ceph-osd@{osd.id}.service" in running) for uuid, osd in osds.items()}


def disk_problems(
    node: Node, disk: Disk, seen: DiskFacts, osds: Mapping[str, Osd], places: Places
) -> Iterator[Problem]:
    """Yield the problems of all OSDs that should be on a disk."""
    for label in seen.osds or (None,):
        yield from osd_problems(node, disk, replace(seen, osds=(label,) if label else ()), osds, places)
    if 0 < len(seen.osds) < disk.osds:
        what, advice = (
            f"{seen.title} has fewer OSDs than configured",
            "Replace all OSDs on the disk, or set the actual number of OSDs in the topology.",
        )
        yield Problem(node.name, what, str(disk.osds), str(len(seen.osds)), f"ceph-volume lvm list {disk.path}", advice)


def osd_problems(node: Node, disk: Disk, seen: DiskFacts, osds: Mapping[str, Osd], places: Places) -> list[Problem]:
    """Return the problems of one OSD that should be on a disk."""
    where, label = seen.title, seen.osd
    osd = osds.get(label.uuid) if label else None
    if label is None or osd is None:
        what = f"{where} has no OSD of this cluster"
        contents = f"osd.{label.osd} {label.uuid}" if label else describe(seen) or "nothing"
        command = f"ceph-bluestore-tool show-label --dev {disk.path}"
        advice = bootstrap_first("Run bootstrap, which creates an OSD if the disk is empty.")
        if seen.kind != "block":
            advice = "If the disk has failed, run `meshctl disk replace` to identify the disk and see the next steps."
        return [Problem(node.name, what, "an OSD", contents, command, advice)]
    if not (osd.up and osd.in_):
        state, advice = f"{'up' if osd.up else 'down'} and {'in' if osd.in_ else 'out'}", _advice(osd)
        what, unit = f"osd.{osd.id} on {where} is {state}", "" if osd.up or osd.held else f"ceph-osd@{osd.id}.service"
        return [Problem(node.name, what, "up and in", state, "ceph osd tree", advice, unit=unit)]
    return list(_crush_problems(node, disk, seen, osd.id, places))


def _advice(osd: Osd) -> str:
    if osd.held:
        return (
            "The OSD is kept down. A bypassed disk returns by itself when it answers well. "
            f"To return it to service now, run `ceph osd rm-noup {osd.id}`"
        )
    return (
        f"journalctl -u ceph-osd@{osd.id}"
        if not osd.up
        else f"To store data on the OSD again, run `ceph osd in {osd.id}`"
    )


def _crush_problems(node: Node, disk: Disk, seen: DiskFacts, osd: int, places: Places) -> Iterator[Problem]:
    where, size = seen.title, seen.size
    if other := places.strays.get(osd):
        what, advice = (
            f"CRUSH lists osd.{osd} under the host {other}",
            bootstrap_first("Run bootstrap to move the OSD to the correct host."),
        )
        yield Problem(node.name, what, node.name, other, "ceph osd tree", advice)
    if places.weights.get(osd) == 0:
        what = f"osd.{osd} on {where} has a CRUSH weight of 0, so it gets no data"
        advice = f"To store data on the OSD again, run `ceph osd crush reweight osd.{osd} {size / 2**40:.5f}`"
        yield Problem(node.name, what, "a weight above 0", "0", "ceph osd tree", advice)
    if disk.primary_affinity is not None and not places.prefers(osd, disk.primary_affinity):
        what, seen_ = f"osd.{osd} on {where} has the wrong primary affinity", f"{places.affinities.get(osd, 1):g}"
        advice = bootstrap_first("Run bootstrap to set the configured primary affinity.")
        yield Problem(node.name, what, f"{disk.primary_affinity:g}", seen_, "ceph osd tree", advice)
    if disk.device_class not in {"auto", kind := places.classes.get(osd, "")}:
        advice = bootstrap_first(
            "Run bootstrap to change the class. `meshctl plan` shows beforehand how much data will move."
        )
        what = f"osd.{osd} on {where} has the wrong device class"
        yield Problem(node.name, what, disk.device_class, kind or "none", "ceph osd tree", advice)
