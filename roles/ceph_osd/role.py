"""Create one OSD per disk with ceph-volume."""

import asyncio
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import ClassVar

from meshctl.agent.instances.capacity import ADVISED_OSD_MEMORY, osd_memory_target
from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem, Role
from meshctl.errors import HostError, RefusedError
from meshctl.host.base import File, Files, Host, text
from meshctl.host.managed import HEADER
from meshctl.services.ceph import (
    CONFIG_DUMP,
    OSD_DUMP,
    OSD_TREE,
    Command,
    Setting,
    ask,
    survey,
    tell,
)
from meshctl.services.ceph.osdmap import addresses, buckets, destroyed, homes, osds_by_uuid, strays
from meshctl.services.disks import DiskFacts, Verdict, empty, judge_disk, read_disks, uuid_mark
from meshctl.services.disks.overwriting import ceph_purposes, overwritten_disks
from meshctl.services.memory import total_memory
from meshctl.services.systemd.units import units
from meshctl.services.templates import environment
from meshctl.services.together import together
from meshctl.topology import Disk, Node, Topology

from . import ceph_volume, classes, disks, lost, parse, purge, rebalance, scripts, starting, successor, unfinished
from .checks import disk_problems, with_unit_states
from .purge import ENV_DIRECTORY
from .zapping import free_databases

VOLUME = "/usr/local/lib/meshctl/ceph-volume"
UNIT = "/etc/systemd/system/meshctl-osd@.service"


class CephOsdRole(Role):
    """The role that creates and starts one OSD per disk."""

    name: ClassVar[str] = "ceph_osd"
    summary: ClassVar[str] = "a Ceph OSD on every disk in the topology"
    needs: ClassVar[frozenset[str]] = frozenset({"ceph_mon", "wipe"})
    poll: ClassVar[float] = 0.1

    def __init__(self, topology: Topology) -> None:
        super().__init__(topology)
        self._known = parse.ClusterOsds()
        self._disks: dict[str, dict[str, DiskFacts]] = {}
        self._found_on: dict[str, dict[str, str]] = {}
        """For each node, the path on which each OSD was found before any disk was changed, by UUID."""
        self._memory: dict[str, int] = {}
        self._records: dict[str, tuple[purge.ConfiguredOsd, ...]] = {}
        self._lost: dict[str, tuple[int, ...]] = {}
        """The OSDs of each node whose failed disk has been replaced with an empty disk."""
        self._places = parse.Places()
        self._crush: dict[int, str] = {}
        self._strays: dict[int, str] = {}
        self._wiped: frozenset[tuple[str, str]] = frozenset()
        self._moves: dict[str, int] = {}
        """The number of bytes that Ceph will copy to each new disk, keyed by `NODE:PATH`."""

    async def list_creations(self, cluster: Cluster) -> list[str]:
        """Name the empty disks that become OSDs or hold their databases."""
        return await overwritten_disks(cluster.hosts, ceph_purposes(self.topology, lambda node: node.disks))

    def render(self, node: Node) -> Files:
        """Return the systemd unit that activates raw-mode OSDs at boot, and a wrapper script for ceph-volume.

        `volume_wrapper.py` explains what the wrapper changes.
        """
        return {UNIT: _unit(), VOLUME: _volume()} if node.disks else {}

    async def prepare(self, cluster: Cluster) -> None:
        """Inspect all configured disks, and read the cluster's list of OSDs.

        Raises RefusedError if a disk holds data that this cluster did not write, or if a configured path appears to
        refer to a different disk than before.
        """
        leader, self._wiped = cluster.leader, cluster.wipe
        queries = survey(leader, OSD_DUMP, OSD_TREE, CONFIG_DUMP)
        records = cluster.each(lambda _, host: purge.records(host))
        pending = asyncio.gather(queries, cluster.each(_memory), records, self._read_disks(cluster))
        answers, self._memory, self._records, _ = await pending
        dump, tree, config = answers
        self._crush = tree.read(buckets)
        where = homes(self.topology.nodes, dump.read(addresses), self._crush)
        targets = config.read(parse.memory_targets)
        osds = dump.read(osds_by_uuid)
        self._known = parse.ClusterOsds(dump.read(parse.fsid), osds, where, targets, dump.read(destroyed))
        self._places = tree.read(parse.places)
        for node in self.topology.nodes:
            found = self._disks[node.name].values()
            for disk in found:
                self._check_disk(node, disk)
            self._found_on[node.name] = {
                uuid: disk.path for disk in found for uuid in unfinished.named_osds(disk, self._known.fsid)
            }
            disks.refuse_moved(node.name, found, self._known)
            for line in disks.unlisted_osd_notes(node, found, self._known):
                cluster.note(line)
        for name, target in self._targets().items():
            if target < ADVISED_OSD_MEMORY:
                size = f"{target / 2**30:.1f} GiB of memory for each OSD"
                cluster.note(f"{name}: only {size}; Ceph recommends at least 2 GiB, and may be very slow with less")
        self._strays = await strays(leader, where, self._crush)
        self._lost = await cluster.each(
            lambda node, host: lost.lost_osds(host, self._disks[node.name].values(), self._known)
        )
        lost_ids = [osd for osds_ in self._lost.values() for osd in osds_]
        current = rebalance.current_disks(self._known, self._places, lost_ids)
        self._moves = await rebalance.estimate_moves(leader, self._new_disks(), current.values())

    async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
        """Create the missing OSDs in parallel, and start all OSDs that are not running.

        The remains of lost OSDs are removed first, and new disks reuse their IDs.
        """
        first, numbers = node == self.topology.nodes[0], self._reused_ids(node)
        if lost_osds := self._lost[node.name]:
            await lost.remove_lost(host, lost_osds, keep=numbers.values())
        await self._clear_records(node, host)
        if any(self._check_disk(node, disk) is not Verdict.OURS for disk in self._disks[node.name].values()):
            await host.put({VOLUME: _volume()})
        creations = (self._create_osd(node, cluster.leader, host, disk, numbers) for disk in node.disks)
        await together(*creations, *([self._configure_osds(host)] if first else []))
        found = [label for disk in self._disks[node.name].values() for label in disk.osds]
        raw = {f"{ENV_DIRECTORY}/{label.osd}.env": text(f"OSD_UUID={label.uuid}\n") for label in found if not label.lvm}
        if raw:
            await host.put({**self.render(node), **raw})
        await starting.converge(host, found)
        preferred = classes.with_defaults(cluster, node, self._disks[node.name], self._places)
        await classes.set_affinities(host, preferred, self._disks[node.name], self._places)

    async def verify(self, cluster: Cluster) -> list[Problem]:
        """Check that every disk has an OSD of this cluster that is `up` and `in` and has the configured class."""
        if not self._disks:
            await self._read_disks(cluster)
        (dump, tree), daemons = await asyncio.gather(
            survey(cluster.leader, OSD_DUMP, OSD_TREE),
            cluster.each(lambda _node, host: units(host, "ceph-osd@*", files=False)),
        )
        running = {name for found in daemons.values() for name, unit in found.items() if unit.active}
        osds, crush = with_unit_states(dump.read(osds_by_uuid), running), tree.read(buckets)
        wrong = await strays(cluster.leader, homes(self.topology.nodes, dump.read(addresses), crush), crush)
        places = replace(tree.read(parse.places), strays=wrong)
        return [
            problem
            for node in self.topology.nodes
            for disk in node.disks
            for problem in disk_problems(node, disk, self._disks[node.name][disk.path], osds, places)
        ]

    def _new_disks(self) -> dict[str, rebalance.Place]:
        """Return the disks on which OSDs will be created."""
        return {
            f"{node.name}:{disk.path}": rebalance.new_place(node, disk, found)
            for node in self.topology.nodes
            for disk in node.disks
            for found in [self._disks[node.name][disk.path]]
            if self._check_disk(node, found) is Verdict.EMPTY
        }

    async def _read_disks(self, cluster: Cluster) -> None:
        self._disks = await cluster.each(lambda node, host: read_disks(host, [disk.path for disk in node.disks]))

    async def _clear_records(self, node: Node, host: Host) -> None:
        """Erase the databases of replaced OSDs, and stop the host from starting deleted OSDs at boot."""
        await free_databases(node, host, self._replaced_records(node))
        used = {osd.osd for disk in self._disks[node.name].values() for osd in disk.osds}
        await purge.clear_records(host, self._stale_records(node), used)

    def _stale_records(self, node: Node) -> list[purge.ConfiguredOsd]:
        known = {uuid for uuid, osd in self._known.osds.items() if osd.id not in self._lost[node.name]}
        return [record for record in self._records[node.name] if record.uuid not in known]

    def _replaced_records(self, node: Node) -> list[purge.ConfiguredOsd]:
        """Return the OSDs that the host is configured to start at boot but whose disks are being replaced.

        All data is available without these OSDs, and their IDs are reserved for the new disks.
        """
        return [record for record in self._stale_records(node) if record.osd in self._reserved_ids(node)]

    def _reserved_ids(self, node: Node) -> list[int]:
        found = self._disks[node.name].values()
        return [*lost.waiting_numbers(node.name, found, self._known, self._crush), *self._lost[node.name]]

    def _reused_ids(self, node: Node) -> dict[str, int]:
        """Map each disk that needs an OSD to the ID of the replaced OSD that the disk will reuse.

        A disk whose unfinished OSD already has such an ID keeps it. Disks that are configured with several OSDs are
        omitted, because one ceph-volume command creates all OSDs of such a disk together.
        """
        kept, waiting = {}, []
        for path in (disk.path for disk in node.disks if disk.osds == 1):
            found = self._disks[node.name][path]
            if self._check_disk(node, found) is Verdict.OURS:
                continue
            osd = self._known.osds.get(found.osd.uuid) if found.osd else None
            if osd and osd.id in self._crush:
                kept[path] = osd.id
            else:
                waiting.append(path)
        return kept | dict(zip(waiting, self._reserved_ids(node), strict=False))

    async def _create_osd(self, node: Node, leader: Host, host: Host, disk: Disk, numbers: Mapping[str, int]) -> None:
        """Create the OSDs of a disk that has none, after removing what an earlier attempt has left."""
        found, fsid = self._disks[node.name], self._known.fsid
        if self._check_disk(node, found[disk.path]) is Verdict.OURS:
            return
        known = await self._inspect_again(node, leader, host, disk)
        before, mark = found[disk.path], uuid_mark(fsid, node.name, disk.path)
        if disks.check_disk(node.name, before, known) is Verdict.UNFINISHED:
            await unfinished.erase_disk(host, before, fsid)
            found |= await read_disks(host, [disk.path])
        if judge_disk(found[disk.path], fsid) is not Verdict.EMPTY:  # The OSD is complete, or this is a dry run.
            return
        abandoned = unfinished.abandoned_osds(known.osds, disk.path, mark, self._found_on[node.name])
        uuids = [*abandoned, *unfinished.named_osds(before, fsid)]
        await unfinished.erase_database(host, disk, uuids, fsid)
        await unfinished.forget_osds(host, disk.path, abandoned, reused=numbers.values())
        await ceph_volume.check_db(host, disk, [*uuids, *(record.uuid for record in self._replaced_records(node))])
        await self._prepare_disk(node, host, disk, numbers.get(disk.path), mark)

    async def _inspect_again(self, node: Node, leader: Host, host: Host, disk: Disk) -> parse.ClusterOsds:
        """Wait for a command of an earlier run that still writes to the disk. Then read the disk and the OSD map."""
        await host.query(scripts.wait_for_lock(disk.path), timeout=scripts.SECONDS)
        found, (dump,) = await asyncio.gather(read_disks(host, [disk.path]), ask(leader, OSD_DUMP))
        self._disks[node.name] |= found
        return replace(self._known, osds=dump.read(osds_by_uuid))

    async def _prepare_disk(self, node: Node, host: Host, disk: Disk, number: int | None, mark: str) -> None:
        """Run ceph-volume on an empty disk. `number` is the ID of a replaced OSD, and `mark` ends the new UUIDs."""
        found = self._disks[node.name][disk.path]
        reason = f"{found.title} has no OSD"
        if number is not None:
            await successor.adapt_crush_entry(host, number, disk, found, self._places)
            reason += f", and osd.{number} has no disk"
        if moves := self._moves.get(f"{node.name}:{disk.path}"):
            reason += await rebalance.describe_move(node, host, disk, found, moves)
        arguments = ceph_volume.arguments(disk, await ceph_volume.mode(host, disk))
        if found.empty_table:
            await empty(host, found, f"{disk.path} has an empty partition table")
        argv = scripts.prepare_if_empty(disk.path, ["env", f"MESHCTL_UUID_MARK={mark}", VOLUME, *arguments], number)
        await host.run(argv, reason=reason, timeout=scripts.SECONDS)
        self._disks[node.name] |= await read_disks(host, [disk.path])

    def _check_disk(self, node: Node, disk: DiskFacts) -> Verdict:
        try:
            return disks.check_disk(node.name, disk, self._known)
        except RefusedError as error:
            if (node.name, disk.path) not in self._wiped:
                raise
            raise HostError(node.name, f"--wipe has not erased {disk.path} yet") from error

    async def _configure_osds(self, host: Host) -> None:
        """Update the CRUSH positions, device classes and memory targets of the OSDs of all hosts."""
        await self._fix_crush_hosts(host)
        current = rebalance.current_disks(self._known, self._places)
        await classes.set_classes(host, self._configured_classes(), self._places.classes, current)
        changes = []
        for name, target in self._targets().items():
            if self._known.targets.get(name) != str(target):
                changes.append(Setting(f"osd/host:{name}", "osd_memory_target", str(target)).set)
        if changes:
            await tell(host, changes, reason="the OSD memory targets need to be updated")

    def _configured_classes(self) -> dict[int, str]:
        """Return the configured device class of each OSD that existed before this run."""
        return {
            self._known.osds[label.uuid].id: disk.device_class
            for node in self.topology.nodes
            for disk in node.disks
            for label in self._disks[node.name][disk.path].osds
            if disk.device_class != "auto" and label.uuid in self._known.osds
        }

    def _targets(self) -> dict[str, int]:
        configured, nodes = self.topology.ceph.osd_memory_target, [node for node in self.topology.nodes if node.disks]
        return {n.name: configured or osd_memory_target(self._memory[n.name], n.osd_count) for n in nodes}

    async def _fix_crush_hosts(self, host: Host) -> None:
        """Move OSDs that CRUSH lists under a nonexistent host back to their own host, and remove the wrong entry."""
        if not self._strays:
            return
        names = {self._known.hosts[osd]: other for osd, other in self._strays.items()}
        move: list[Command] = [
            {
                "prefix": "osd crush move",
                "name": f"osd.{osd}",
                "args": [f"host={self._known.hosts[osd]}", "root=default"],
            }
            for osd in self._strays
        ]
        left = {name for osd, name in self._crush.items() if osd not in self._strays}
        empty = set(self._strays.values()) - left - {node.name for node in self.topology.nodes}
        remove: list[Command] = [{"prefix": "osd crush rm", "name": name} for name in sorted(empty)]
        was = ", ".join(f"{node} was named {other}" for node, other in sorted(names.items()))
        await tell(host, move, remove, reason=f"CRUSH lists OSDs under the wrong host, because they started when {was}")


def _unit() -> File:
    return text(environment(__package__).get_template("meshctl-osd@.service.j2").render(folder=ENV_DIRECTORY))


async def _memory(_node: Node, host: Host) -> int:
    return await total_memory(host)


def _volume() -> File:
    source = Path(__file__).with_name("volume_wrapper.py").read_text()
    return text(f"#!/usr/bin/python3\n# {HEADER}\n{source}", mode=0o755)
