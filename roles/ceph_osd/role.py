"""Create one OSD per disk with ceph-volume."""

import asyncio
import json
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
    ASK,
    CONFIG_DUMP,
    OSD_DUMP,
    OSD_TREE,
    Command,
    Setting,
    purge_new,
    survey,
    tell,
)
from meshctl.services.ceph.osdmap import addresses, buckets, destroyed, homes, osds_by_uuid, strays
from meshctl.services.disks import DiskFacts, Verdict, empty, read_disks
from meshctl.services.disks.overwriting import ceph_purposes, overwritten_disks
from meshctl.services.parsing import parse_output
from meshctl.services.systemd.units import units
from meshctl.services.templates import environment
from meshctl.services.together import together
from meshctl.topology import Disk, Node, Topology

from . import ceph_volume, classes, disks, lost, parse, purge, rebalance, starting, successor
from .checks import disk_problems, with_unit_states
from .purge import ENV_DIRECTORY
from .zapping import databases, free_databases, zap, zap_databases

VOLUME = "/usr/local/lib/meshctl/ceph-volume"
UNIT = "/etc/systemd/system/meshctl-osd@.service"

_PREPARE_SECONDS = 300
"""The timeout for preparing an OSD. On a slow disk, `ceph-osd --mkfs` alone can take a minute."""

# A command keeps running if meshctl is killed. Each disk therefore has a lock file, and the disk is checked again while
# the lock is held. The device itself cannot be locked, because BlueStore takes that lock.
_LOCKED = """
set -eu
disk=$1
shift
exec 9>"/run/lock/meshctl-osd$(printf %s "$disk" | tr / -)"
flock -w $((240 * ${MESHCTL_SLOW:-1})) 9
label=$(ceph-bluestore-tool show-label --dev "$disk" 2>/dev/null) || label=
"""

_PREPARE = f"""{_LOCKED}
[ -n "$label" ] || exec "$@"
"""

# Like _PREPARE, but reuses an OSD ID. The ID is destroyed first, because a killed run may have registered it again.
_SUCCEED = f"""{_LOCKED}
[ -z "$label" ] || exit 0
{ASK} 30 "$1" >/dev/null
shift
exec "$@"
"""

# An interrupted `ceph-volume raw prepare` leaves its directory, and a label at offset 0 followed by superblocks. Ceph
# 19 and later keep copies of the label at 1, 10, 100 and 1000 GiB. The first label is erased last, so that the next run
# repeats an interrupted cleanup.
_FORGET = f"""{_LOCKED}
case $label in *'"ready": "ready"'*) exit 0 ;; esac
if [ $# -gt 0 ] && mountpoint -q "$1"; then umount "$1"; fi
[ $# -eq 0 ] || rmdir -- "$1" 2>/dev/null || :
size=$(blockdev --getsize64 "$disk")
for gib in 1 10 100 1000; do
    [ "$size" -gt $((gib << 30)) ] || break
    dd if=/dev/zero of="$disk" bs=4096 seek=$((gib << 18)) count=1 conv=nocreat status=none
done
dd if=/dev/zero of="$disk" bs=1M count=10 conv=fsync,nocreat status=none
"""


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
        self._memory: dict[str, int] = {}
        self._records: dict[str, tuple[purge.Record, ...]] = {}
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

        The wrapper prevents the key of a new OSD from appearing in the process list.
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
        creations = (self._create_osd(node, host, disk, numbers.get(disk.path)) for disk in node.disks)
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

    def _stale_records(self, node: Node) -> list[purge.Record]:
        known = {uuid for uuid, osd in self._known.osds.items() if osd.id not in self._lost[node.name]}
        return [record for record in self._records[node.name] if record.uuid not in known]

    def _replaced_records(self, node: Node) -> list[purge.Record]:
        """Return the OSDs that the host is configured to start at boot but whose disks are being replaced.

        All data is available without these OSDs, and their IDs are reserved for the new disks.
        """
        return [record for record in self._stale_records(node) if record.osd in self._reserved_ids(node)]

    def _reserved_ids(self, node: Node) -> list[int]:
        found = self._disks[node.name].values()
        return [*lost.waiting_numbers(node.name, found, self._known, self._crush), *self._lost[node.name]]

    def _reused_ids(self, node: Node) -> dict[str, int]:
        """Map each empty disk to the ID of the replaced OSD that the disk will reuse.

        Disks that are configured with several OSDs are omitted, because one ceph-volume command creates all OSDs of
        such a disk together.
        """
        found, single = self._disks[node.name].values(), {disk.path for disk in node.disks if disk.osds == 1}
        empties = [disk.path for disk in found if disk.path in single and self._check_disk(node, disk) is Verdict.EMPTY]
        return dict(zip(empties, self._reserved_ids(node), strict=False))

    async def _create_osd(self, node: Node, host: Host, disk: Disk, number: int | None) -> None:
        found = self._disks[node.name]
        verdict = self._check_disk(node, found[disk.path])
        if verdict is Verdict.UNFINISHED:
            await self._discard_unfinished_osd(node, host, found[disk.path])
            found |= await read_disks(host, [disk.path])
            # The interrupted command may have succeeded meanwhile.
            verdict = Verdict.OURS if found[disk.path].osds else self._check_disk(node, found[disk.path])
        if verdict is Verdict.EMPTY:
            if number is not None:
                await successor.adapt_crush_entry(host, number, disk, found[disk.path], self._places)
            moves = self._moves.get(f"{node.name}:{disk.path}", 0)
            after = await rebalance.describe_move(node, host, disk, found[disk.path], moves) if moves else ""
            await ceph_volume.check_db(host, disk, [record.uuid for record in self._replaced_records(node)])
            await _prepare(host, disk, found[disk.path], number, after)
            found |= await read_disks(host, [disk.path])

    def _check_disk(self, node: Node, disk: DiskFacts) -> Verdict:
        try:
            return disks.check_disk(node.name, disk, self._known)
        except RefusedError as error:
            if (node.name, disk.path) not in self._wiped:
                raise
            raise HostError(node.name, f"--wipe has not erased {disk.path} yet") from error

    async def _discard_unfinished_osd(self, node: Node, host: Host, disk: DiskFacts) -> None:
        """Erase and purge a partly created OSD and its database.

        The OSD is kept if its creation has finished in the meantime.
        """
        reason = f"creating the OSD on {disk.path} was interrupted"
        osd = self._known.osds.get(disk.osd.uuid) if disk.osd else None
        if disk.osd and disk.osd.lvm:
            await zap(host, disk, reason=reason)
        else:
            directory = [f"/var/lib/ceph/osd/ceph-{osd.id}"] if osd else []
            argv = ["sh", "-c", _FORGET, "sh", disk.path, *directory]
            await host.run(argv, reason=reason, timeout=_PREPARE_SECONDS)
            if (await read_disks(host, [disk.path]))[disk.path].osds:
                return
        for one in await databases(node, host, [label.uuid for label in disk.osds]):
            await zap_databases(host, one, reason=reason)
        if osd:
            await tell(host, [purge_new(osd.id)], reason=reason)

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
    return parse_output(host.name, ("cat", "/proc/meminfo"), parse.memory, await host.read("/proc/meminfo") or "")


def _volume() -> File:
    source = Path(__file__).with_name("volume_wrapper.py").read_text()
    return text(f"#!/usr/bin/python3\n# {HEADER}\n{source}", mode=0o755)


async def _prepare(host: Host, disk: Disk, found: DiskFacts, number: int | None, after: str) -> None:
    argv = [VOLUME, *ceph_volume.arguments(disk, await ceph_volume.mode(host, disk))]
    reason = f"{found.title} has no OSD"
    if found.empty_table:
        await empty(host, found, f"{disk.path} has an empty partition table")
    script = ["sh", "-c", _PREPARE, "sh", disk.path, *argv]
    if number is not None:
        destroyed_first = json.dumps(purge.destroy(number))
        script = ["sh", "-c", _SUCCEED, "sh", disk.path, destroyed_first, *argv, "--osd-id", str(number)]
        reason = f"{reason}, and osd.{number} has no disk"
    await host.run(script, reason=reason + after, timeout=_PREPARE_SECONDS)
