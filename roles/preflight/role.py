"""The preflight role reports the problems of all hosts together, before anything is changed."""

import asyncio
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import replace
from pathlib import Path

from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem, Role
from meshctl.errors import ParseError
from meshctl.host.base import Host
from meshctl.services.ceph.fsid import common
from meshctl.services.disks import read_disks
from meshctl.services.incus import virtualization
from meshctl.services.network.management import REACHED
from meshctl.topology import Node, Topology

from . import checks, clocks, disks, lan, nics, overlaps, packet_rules, releases, virtual
from .parse import HostFacts, host_facts

SCRIPT = REACHED + Path(__file__).with_name("facts.sh").read_bytes()


class Preflight(Role):
    """The role that checks the hosts against the requirements. It changes nothing."""

    name = "preflight"
    summary = "the system, clocks, NICs and disks of every host meet the requirements (changes nothing)"
    carries = False

    def __init__(self, topology: Topology, clock: Callable[[], float] = time.time) -> None:
        super().__init__(topology)
        self._clock = clock

    async def verify(self, cluster: Cluster) -> list[Problem]:
        """Return the problems of all hosts. The checks are not retried, because waiting would not fix them."""
        inspected, rules, vm_facts, vm_notes = await asyncio.gather(
            cluster.each(lambda node, host: self._inspect_host(node, host, cluster.wiped(node))),
            cluster.each(lambda node, host: packet_rules.read_rules(self.topology, node, host)),
            cluster.each(virtual.read_passthrough_facts),
            self._machine_notes(cluster),
        )
        facts = {name: host for name, (host, _) in inspected.items()}
        offsets = {name: offset for name, (_, offset) in inspected.items()}
        for note in _merge_notes([*self._notes(facts, offsets), *packet_rules.notes(self.topology, rules, facts)]):
            cluster.note(note)
        for note in vm_notes:
            cluster.note(note)
        return [
            *self._problems(facts, cluster),
            *self._virtual(vm_facts, facts, cluster),
            *packet_rules.problems(self.topology, rules, facts),
            *checks.cross_host_problems(facts),
            *releases.problems(facts),
            *clocks.check(offsets),
            *(await lan.problems(cluster, facts)),
        ]

    async def _machine_notes(self, cluster: Cluster) -> list[str]:
        """Return notes about missing KVM and unequal CPUs. These are not errors, because containers still work."""
        if not self.topology.incus.virtual_machines:
            return []
        found = await cluster.each(lambda _node, host: virtualization.read_support(host))
        unable = ((name, one.without_kvm) for name, one in found.items() if one.without_kvm)
        notes = _merge_notes((name, f"containers can run, but virtual machines cannot: {why}") for name, why in unable)
        return [*notes, *filter(None, [virtualization.vendors_differ(found), virtualization.threads_differ(found)])]

    async def _inspect_host(self, node: Node, host: Host, wiped: Sequence[str]) -> tuple[HostFacts, clocks.Offset]:
        """Collect a host's facts and its clock offset.

        The disks are read with the same query that the Ceph roles use, so that those roles can reuse the result.
        """
        (facts, offset), found, used = await asyncio.gather(
            self._facts(host),
            read_disks(host, [disk.path for disk in node.disks]),
            read_disks(host, [disk.path for disk in node.disks if disk.path in wiped], users=True),
        )
        return replace(facts, disks=found | used), offset

    async def _facts(self, host: Host) -> tuple[HostFacts, clocks.Offset]:
        argv = ["sh", "-s"]
        sent = self._clock()
        result = await host.query(argv, stdin=SCRIPT)
        received = self._clock()
        try:
            facts = host_facts(result.stdout)
        except ValueError as error:
            raise ParseError(host.name, argv, str(error), result.stdout or result.stderr) from error
        return facts, clocks.offset(sent, facts.clock_start, facts.clock_end, received)

    def _problems(self, facts: dict[str, HostFacts], cluster: Cluster) -> Iterator[Problem]:
        fsid = common(host.fsid for host in facts.values())
        for node in self.topology.nodes:
            host = facts[node.name]
            yield from checks.system_problems(self.topology, node, host)
            yield from nics.check(self.topology, node, host)
            yield from disks.check(node, host, fsid, cluster.wiped(node), self.topology.source)

    def _virtual(
        self, passed: dict[str, virtual.PassthroughFacts], facts: dict[str, HostFacts], cluster: Cluster
    ) -> Iterator[Problem]:
        fsid = common(host.fsid for host in facts.values())
        for node in self.topology.nodes:
            yield from virtual.check(node, passed[node.name], fsid, cluster.wiped(node))

    def _notes(self, facts: dict[str, HostFacts], offsets: dict[str, clocks.Offset]) -> Iterator[tuple[str, str]]:
        for node in self.topology.nodes:
            host = facts[node.name]
            for notes in (
                checks.system_notes(host),
                nics.notes(node, host),
                overlaps.notes(self.topology, node, host.nics or {}),
                lan.notes(self.topology, node, host),
            ):
                yield from ((node.name, note) for note in notes)
        yield from clocks.notes(offsets)


def _merge_notes(notes: Iterable[tuple[str, str]]) -> list[str]:
    """Merge identical notes from several hosts into one line that lists the hosts."""
    hosts: dict[str, list[str]] = {}
    for host, note in notes:
        hosts.setdefault(note, []).append(host)
    return [f"{', '.join(names)}: {note}" for note, names in hosts.items()]
