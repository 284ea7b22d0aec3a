"""Erase the disks named with --wipe. Without that option, this role queries and changes nothing."""

import asyncio
from typing import ClassVar

from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem, Role
from meshctl.errors import CommandError, CommandTimeout, HostError, ParseError, RefusedError
from meshctl.host.base import Host
from meshctl.services.ceph import OSD_DUMP, ask
from meshctl.services.ceph.fsid import common, configured_fsid
from meshctl.services.ceph.osdmap import osds_by_uuid
from meshctl.services.disks import DiskFacts, Verdict, describe, empty, judge_disk, obstacle, read_disks
from meshctl.services.together import together
from meshctl.topology import Node, Topology


class WipeRole(Role):
    """The role that erases the named disks. It never touches this cluster's OSDs or a disk that is in use."""

    name: ClassVar[str] = "wipe"
    summary: ClassVar[str] = "Erases the disks named with --wipe; does nothing without that option."
    needs: ClassVar[frozenset[str]] = frozenset({"wiring"})

    def __init__(self, topology: Topology) -> None:
        super().__init__(topology)
        self._to_wipe: dict[str, list[DiskFacts]] = {}

    def is_in_topology(self) -> bool:
        """Return whether the topology asks for wiping, which only the command line can do."""
        return False

    async def has_other_work(self, cluster: Cluster) -> bool:
        """Return whether the command line names a disk."""
        return bool(cluster.wipe)

    async def prepare(self, cluster: Cluster) -> None:
        """Read the named disks on all hosts, and decide which of them to erase.

        Raises RefusedError if a disk is in use, belongs to LVM, or may hold an OSD of this cluster.
        """
        if not cluster.wipe:
            return
        found, fsid = await asyncio.gather(_disks(cluster), _fsid(cluster))
        ours = any(judge_disk(disk, fsid) is Verdict.OURS for seen in found.values() for disk in seen)
        known = await _osd_uuids(cluster) if ours else frozenset()
        for name, seen in found.items():
            self._to_wipe[name] = [disk for disk in seen if _should_wipe(name, disk, fsid, known, cluster)]

    async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
        """Erase the selected disks of the host in parallel."""
        await together(*(_wipe(host, disk) for disk in self._to_wipe.get(node.name, [])))

    async def verify(self, cluster: Cluster) -> list[Problem]:
        """Check that each named disk is empty or holds an OSD of this cluster."""
        if not cluster.wipe:
            return []
        found, fsid = await asyncio.gather(_disks(cluster), _fsid(cluster))
        return [
            Problem(
                name,
                f"{disk.title} {verdict.value}",
                "an empty disk",
                describe(disk),
                f"wipefs --no-act {disk.path}",
                "A process wrote to the disk after it was wiped. "
                "Find the process with lsof, then run the command again.",
            )
            for name, seen in found.items()
            for disk in seen
            if (verdict := judge_disk(disk, fsid)) not in {Verdict.EMPTY, Verdict.OURS}
        ]


async def _disks(cluster: Cluster) -> dict[str, list[DiskFacts]]:
    """Read the disks named with --wipe, and return them by host."""

    async def read_host(node: Node, host: Host) -> list[DiskFacts]:
        return list((await read_disks(host, cluster.wiped(node), users=True)).values())

    return await cluster.each(read_host)


async def _fsid(cluster: Cluster) -> str | None:
    """Return the fsid in the hosts' ceph.conf, or None if it is missing or the hosts disagree."""
    return common((await cluster.each(lambda _node, host: configured_fsid(host))).values())


async def _osd_uuids(cluster: Cluster) -> frozenset[str] | None:
    """Return the UUIDs of the cluster's OSDs, or None if the cluster does not respond."""
    try:
        (dump,) = await ask(cluster.leader, OSD_DUMP)
        return frozenset(dump.read(osds_by_uuid))
    except (CommandError, CommandTimeout, ParseError):
        return None


def _should_wipe(host: str, disk: DiskFacts, fsid: str | None, known: frozenset[str] | None, cluster: Cluster) -> bool:
    """Return whether the disk holds data that --wipe should erase. Raise RefusedError if the disk is in use."""
    verdict, contents = judge_disk(disk, fsid), describe(disk)
    if verdict is Verdict.EMPTY:
        return False
    if verdict in {Verdict.MISSING, Verdict.UNUSABLE}:
        raise HostError(host, f"{disk.title} {verdict.value}, so it is not wiped: {contents}")
    if verdict is Verdict.OURS:
        if known is None:
            what, advice = "may be an OSD of this cluster, whose monitors don't answer", "Start the monitors first."
            raise RefusedError(host, f"{disk.title} {what}: {contents}", advice=advice)
        if not disk.osds or any(osd.uuid in known for osd in disk.osds):  # An unfinished OSD may have no label yet.
            cluster.note(f"{host}: {disk.title} holds an OSD of this cluster, so it is not wiped")
            return False
    if hindrance := obstacle(disk):
        what, advice = hindrance
        raise RefusedError(host, f"{disk.title} {what}, so it is not wiped: {contents}", advice=advice)
    return True


async def _wipe(host: Host, disk: DiskFacts) -> None:
    await empty(host, disk, f"--wipe destroys everything on {disk.title}: {describe(disk)}")
