"""Give the cables of a running cluster a new MTU, one cable at a time. `resets.py` decides the order.

Only the kernel's MTU changes here. The role writes its files afterwards, and they then reset no link.
"""

import asyncio
import time
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field

from meshctl.contract.cluster import Cluster
from meshctl.errors import HostError, RefusedError, WaitError
from meshctl.host.base import Host
from meshctl.services.network import deadman
from meshctl.services.together import together
from meshctl.topology import Node, Port, Topology

from . import cables, resets
from .adjacencies import read_adjacencies
from .kernel import read_links
from .resets import HostLinks, Reset, Survey
from .wanted import Device

RETURN_TIMEOUT = 60.0
"""The seconds within which a cable must work again. A port needs up to 9 s, and spanning tree blocks it for 30 s."""

STEADY = 2
"""The seconds for which a cable must have worked. The kernel may report a lost carrier a second late, and OpenFabric
installs its routes up to two seconds after it has a neighbour."""

TOO_LARGE = 8
"""The seconds for which only small packets may pass before the MTU counts as too large. The far end may be late."""

# One command sets all MTUs, because the first may reset a NIC that also carries the management network.
_SET_MTUS = 'while [ $# -gt 0 ]; do ip link set dev "$1" mtu "$2" || exit; shift 2; done'


class CableQueue:
    """The changes of the MTU in one run. The first of the hosts' steps makes them all, and the others wait for it."""

    def __init__(self, selected: Collection[str]) -> None:
        self._selected = frozenset(selected)
        self._lock = asyncio.Lock()
        self._failed = False

    async def change_mtus(self, host: Host, cluster: Cluster) -> None:
        """Return when every cable in service has its MTU. A dry run only announces the changes.

        Raises RefusedError if only one end of a cable may change, HostError if a reset would split the cluster, and
        RolledBackError if a cable does not work with the new MTU.
        """
        async with self._lock:
            if self._failed:
                raise HostError(host.name, "the links were not configured, because the change of the MTU has failed")
            self._failed = True
            await self._change_all(host, cluster)
            self._failed = False

    async def _change_all(self, host: Host, cluster: Cluster) -> None:
        topology = cluster.topology
        await cluster.each(_take_back, [node for node in topology.nodes if node.name in self._selected])
        survey: Survey = await cluster.each(_read_host)
        pending = self._pending(topology, survey)
        if not pending:
            return
        for text in resets.announcements(topology, pending, resets.dead_cables(topology, survey)):
            cluster.note(text)
        if await host.safeguard(["true"]) is None:
            return  # A dry run cannot wait for a cable, and goes on to show the files.
        while pending:
            reset, survey = await _next_reset(host, cluster, pending)
            cluster.progress(f"changing the MTU of {resets.cable_names(topology, reset.cables)}")
            nodes = [topology.node(name) for name in reset.devices]
            await together(*(_reset_end(node, cluster, reset, survey[node.name]) for node in nodes))
            pending.remove(reset)

    def _pending(self, topology: Topology, survey: Survey) -> list[Reset]:
        pending = [one for one in resets.pending_resets(topology, survey) if one.devices.keys() & self._selected]
        for reset in pending:
            if others := sorted(reset.devices.keys() - self._selected):
                raise RefusedError(
                    others[0],
                    f"all ends of {resets.cable_names(topology, reset.cables)} must get the new MTU together, "
                    "but this run may not change this host",
                    advice="Run bootstrap without --node.",
                )
        return pending


async def _take_back(_node: Node, host: Host) -> None:
    if await deadman.unconfirmed(host):
        await deadman.take_back(host)


async def _read_host(_node: Node, host: Host) -> HostLinks:
    return HostLinks(*await asyncio.gather(read_links(host), read_adjacencies(host)))


async def _next_reset(host: Host, cluster: Cluster, pending: Sequence[Reset]) -> tuple[Reset, Survey]:
    """Wait until one of the resets would leave all hosts connected. Return it with the state of the hosts."""
    topology = cluster.topology
    ready: list[tuple[Reset, Survey]] = []

    async def missing_cables() -> str:
        survey = await cluster.each(_read_host)
        dead = resets.dead_cables(topology, survey)
        ready.extend((reset, survey) for reset in pending if resets.may_go_down(topology, reset, dead))
        return "" if ready else f"{resets.cable_names(topology, dead)} carries no traffic"

    try:
        await host.until("a second path between the hosts", missing_cables, timeout=RETURN_TIMEOUT)
    except WaitError as error:
        raise HostError(
            host.name,
            f"{resets.cable_names(topology, pending[0].cables)} keeps its MTU, "
            f"because a reset would split the cluster while {error.seen}",
            advice="Undo the edit of the MTU, and run bootstrap and `meshctl doctor` until all cables work. "
            "Then repeat the edit.",
        ) from error
    return ready[0]


async def _reset_end(node: Node, cluster: Cluster, reset: Reset, before: HostLinks) -> None:
    """Set the MTU on one host, and wait until its cables work as well as before. Otherwise the host rolls back."""
    host, changed = cluster.host(node), reset.devices[node.name]
    recovery = await Recovery.expected(cluster.topology, node, host, reset, before)
    reason = "; ".join(f"{one.name} has MTU {before.links[one.name].mtu} instead of {one.mtu}" for one in changed)
    deadline = deadman.deadline(cluster.topology, deadman.OUTAGE_DEADLINE)
    async with deadman.guarded(host, (), [device.name for device in changed], deadline=deadline) as guard:
        what = f"{resets.cable_names(cluster.topology, reset.cables)} to work with the new MTU"
        await guard.activate(_set_mtus(host, changed, reason), what, recovery.missing, seconds=RETURN_TIMEOUT)


async def _set_mtus(host: Host, changed: Sequence[Device], reason: str) -> None:
    pairs = [word for device in changed for word in (device.name, str(device.mtu))]
    if len(changed) == 1:
        await host.run(["ip", "link", "set", "dev", pairs[0], "mtu", pairs[1]], reason=reason)
    else:
        await host.run(["sh", "-c", _SET_MTUS, "sh", *pairs], reason=reason)


@dataclass
class Recovery:
    """What worked at one end of a reset before it began, and must work again before the next reset."""

    node: Node
    host: Host
    changed: Sequence[Device]
    carriers: frozenset[str]
    adjacencies: frozenset[str]
    answering: Sequence[cables.Direction]
    _since: dict[str, float] = field(default_factory=dict)

    @classmethod
    async def expected(cls, topology: Topology, node: Node, host: Host, reset: Reset, before: HostLinks) -> "Recovery":
        """Find out what works on the node's cables of a reset."""
        ports = [port for port in resets.ports_of(node, reset.cables) if _has_carrier(port, before)]
        ways = [cables.Direction(topology.cables[port.cable], node, port) for port in ports]
        answers = await asyncio.gather(*(host.query(way.ping(cables.SMALL), ok=None) for way in ways))
        adjacencies = (
            one.label
            for one in before.adjacencies or ()
            if one.two_way and any(one.is_on(node, port, topology.node(port.peer)) for port in ports)
        )
        answering = [way for way, answer in zip(ways, answers, strict=True) if answer.ok]
        carriers = frozenset(port.nic for port in ports)
        return cls(node, host, reset.devices[node.name], carriers, frozenset(adjacencies), answering)

    async def missing(self) -> str:
        """Describe what does not work yet, or return "". Raises HostError if a cable cannot carry the new MTU."""
        fault = self._link_fault(await _read_host(self.node, self.host))
        if fault:
            self._since.clear()
            return fault
        for way in self.answering:
            if fault := await self._ping_fault(way):
                self._since.pop("steady", None)
                return fault
        return "" if self._has_lasted("steady", STEADY) else "the link has only just returned"

    def _link_fault(self, now: HostLinks) -> str:
        for device in self.changed:
            if device.name not in now.links or now.links[device.name].mtu != device.mtu:
                return f"{device.name} does not have MTU {device.mtu}"
        if dark := sorted(self.carriers - {link.name for link in now.links.values() if link.carrier}):
            return f"{', '.join(dark)} has no carrier"
        lacking = self.adjacencies - {one.label for one in now.adjacencies or () if one.established}
        return f"no adjacency with the {', '.join(sorted(lacking))}" if lacking else ""

    async def _ping_fault(self, way: cables.Direction) -> str:
        if (await self.host.query(way.ping(way.size), ok=None)).ok:
            self._since.pop(str(way.cable), None)
            return ""
        if not (await self.host.query(way.ping(cables.SMALL), ok=None)).ok:
            return f"no answer over {way.cable}"
        fault = f"{way.cable} carries small packets, but none of {way.cable.mtu} bytes"
        if self._has_lasted(str(way.cable), TOO_LARGE):
            raise HostError(self.host.name, f"{fault}; a switch or converter on it may have a smaller MTU")
        return fault

    def _has_lasted(self, condition: str, seconds: int) -> bool:
        began = self._since.setdefault(condition, time.monotonic())
        return time.monotonic() - began >= float(self.host.patience(seconds))


def _has_carrier(port: Port, seen: HostLinks) -> bool:
    return port.nic in seen.links and seen.links[port.nic].carrier
