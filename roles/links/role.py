"""The links role, which writes the persistent network configuration and applies it to the running kernel."""

import asyncio
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass

from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem, Role
from meshctl.host.base import Files, Host, text
from meshctl.services.network import deadman
from meshctl.services.network import nicnames as naming
from meshctl.services.parsing import parse_output
from meshctl.topology import Node, Topology

from . import bonds, cables, networkmanager, origins, renderers, resets
from .kernel import SHOW_ADDRESSES, read_links
from .mtu import CableQueue
from .parse import Holding, Link, links
from .release import release
from .renderer import Change, ProgramState, Renderer
from .wanted import Device, devices

SETTLING = 10.0
"""Seconds to wait for a network change to take effect.

The wait is short enough that meshctl can still confirm the change before the host automatically rolls it back.
"""


@dataclass(frozen=True, slots=True)
class NetworkState:
    """The network state of a host before any change."""

    renderer: Renderer
    files: Files
    links: dict[str, Link]
    held: tuple[Holding, ...]
    differing: frozenset[str]
    """The paths of meshctl's files that need to be written."""
    sight: ProgramState
    stale: tuple[Holding, ...]
    drift: dict[str, str]
    rival: bool
    """Whether NetworkManager is installed."""
    called: Files
    """The updated record of NIC names and MAC addresses; empty if the host's record is current."""

    @property
    def converged(self) -> bool:
        """Whether the host needs no change."""
        return self.sight.ready and not (self.differing or self.stale or self.drift or self.sight.late)


class Links(Role):
    """The role that configures addresses, MTUs and the loopback. It gives the management NIC only VLANs."""

    name = "links"
    summary = "Cable addresses, MTUs and loopbacks, configured by systemd-networkd or the host's network program."
    needs = frozenset({"wiring"})

    def __init__(self, topology: Topology) -> None:
        super().__init__(topology)
        self._without_ping: frozenset[str] = frozenset()
        self._new_mtus: CableQueue | None = None

    def render(self, node: Node) -> Files:
        """Return the files of the node's renderer, or those of systemd-networkd if the renderer is `auto`."""
        renderer = renderers.ALL.get(node.renderer, renderers.DEFAULT)
        return renderer.files(node, origins.devices_with_origins(node, renderer.name, origins.guess_definitions(node)))

    async def prepare(self, cluster: Cluster) -> None:
        """Find the hosts that lack `ping`, which the health check needs, and the cables that need a new MTU."""
        found = await cluster.each(
            lambda _, host: asyncio.gather(host.query(["sh", "-c", "command -v ping"], ok=None), read_links(host))
        )
        self._without_ping = frozenset(name for name, (ping, _) in found.items() if not ping.ok)
        survey = {name: resets.HostLinks(now) for name, (_, now) in found.items()}
        self._new_mtus = CableQueue(self.selected_nodes) if resets.pending_resets(self.topology, survey) else None
        for note in resets.rebuilding_notes(cluster.earlier, self.topology):
            cluster.note(note)

    def awaits(self) -> frozenset[str]:
        """Return the system role as an additional dependency if any host lacks `ping`, which that role installs."""
        return frozenset({"system"}) if self._without_ping else frozenset()

    async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
        """Write the network configuration files, remove obsolete files, and apply the changes to the kernel.

        The host rolls back changes to links or addresses unless meshctl confirms them over a new SSH connection.
        """
        if self._new_mtus:
            await self._new_mtus.change_mtus(host, cluster)
        seen = await self._read_state(node, host, cluster)
        if seen.called:
            await host.put(seen.called)
        if seen.rival and await networkmanager.keep_off(node, host):
            seen = await self._read_state(node, host, cluster)  # NetworkManager may take released links down.
        if seen.sight.ready and not seen.sight.at_boot:
            await seen.renderer.enable(host)
        if seen.converged:
            return
        if seen.renderer is not renderers.DEFAULT:
            cluster.note(f"{node.name}: its links are configured by {seen.renderer.program}")
        paths = {*seen.files, *(holding.path for holding in seen.held)}
        names = {*(device.name for device in devices(node)), *(holding.device for holding in seen.stale)}
        seconds = deadman.OUTAGE_DEADLINE if _may_interrupt_management(node, seen) else deadman.DEADLINE
        async with deadman.guarded(host, paths, names, deadline=deadman.deadline(self.topology, seconds)) as guard:
            await self._converge(node, guard, seen)

    async def _converge(self, node: Node, guard: deadman.Guard, seen: NetworkState) -> None:
        host = guard.host
        written = await host.put(seen.files)
        await _remove_obsolete(node, host, seen)
        change = Change(node, devices(node), seen.links, written, seen.stale, seen.drift, seen.sight)

        async def settled() -> str:
            now = await read_links(host)
            late = [f"{seen.renderer.program} has not read the file of {device} yet"
                    for device in await seen.renderer.late(node, host, now)]  # fmt: skip
            return "; ".join([*late, *cables.drift(node, now).values()])

        what = "addresses and MTU of the cables"
        await guard.activate(seen.renderer.activate(host, change), what, settled, seconds=SETTLING)

    async def _read_state(self, node: Node, host: Host, cluster: Cluster) -> NetworkState:
        unconfirmed, held, kernel, habits, defined = await asyncio.gather(
            deadman.unconfirmed(host),
            renderers.read_holdings(host),
            host.query(SHOW_ADDRESSES),
            renderers.detect_programs(host),
            origins.read_definitions(node, host),
        )
        if unconfirmed:
            cluster.pending()  # The host may look finished, but its timer would take the change back.
            await deadman.take_back(host)
            cluster.note(f"{node.name}: rolled back a network change that an interrupted run left unconfirmed")
            held, kernel = await asyncio.gather(renderers.read_holdings(host), host.query(SHOW_ADDRESSES))
        now = _links(host, kernel.stdout)
        renderer = renderers.choose(node, habits, held)
        wanted = origins.devices_with_origins(node, renderer.name, defined, held)
        files = renderer.files(node, wanted)
        called = _nic_record(node, parse_output(host.name, SHOW_ADDRESSES, naming.macs, kernel.stdout))
        differing, sight, news = await asyncio.gather(
            host.differing(files), renderer.look(node, host, now), host.differing(called)
        )
        return NetworkState(
            renderer=renderer, files=files, links=now, held=held, differing=differing, sight=sight,
            stale=tuple(_stale(held, files, wanted)), drift=cables.drift(node, now),
            rival=networkmanager.FOUND in habits, called=called if news else {},
        )  # fmt: skip

    async def verify(self, cluster: Cluster) -> list[Problem]:
        """Check that both ends of each cable answer at full MTU, that bonds work, and that loopbacks exist."""
        looks, known, found = await asyncio.gather(
            cluster.each(lambda _, host: host.query(SHOW_ADDRESSES)),
            cluster.each(names),
            cluster.each(bonds.read_bonds),
        )
        now = {name: _links(cluster.hosts[name], look.stdout) for name, look in looks.items()}
        nodes = self.topology.nodes
        problems = [problem for node in nodes for problem in cables.check(node, now[node.name], known[node.name])]
        problems += [one for node in nodes for one in bonds.check(self.topology, node, found[node.name], now)]
        return problems or await cables.ping_all(cluster)


def _may_interrupt_management(node: Node, seen: NetworkState) -> bool:
    """Return whether the change may reset the management NIC, or make its DHCP client start again."""
    used = {name for device in devices(node) for name in (device.name, device.vlan and device.vlan.under)}
    used |= {holding.device for holding in seen.held}
    return seen.renderer.touches_all_nics or not used.isdisjoint({node.management_nic, node.management_trunk})


def _stale(held: Sequence[Holding], files: Collection[str], wanted: Sequence[Device]) -> list[Holding]:
    """Return the obsolete entries in `held`.

    An entry is obsolete if the current renderer does not write its file, or if its device is no longer in the mesh.
    """
    names = {device.name for device in wanted}
    return [holding for holding in held if holding.path not in files or holding.device not in names]


async def _remove_obsolete(node: Node, host: Host, seen: NetworkState) -> None:
    """Remove the devices, addresses and files that earlier runs created but the topology no longer needs."""
    past = seen.stale if seen.renderer.forgets else seen.held
    await release(host, past, seen.links, devices(node), reason="the device or address is no longer in the topology")
    for path in sorted({holding.path for holding in seen.stale} - seen.files.keys()):
        await host.run(
            ["rm", "-f", "--", path], reason=f"{seen.renderer.program} no longer needs this file for the mesh"
        )


def _nic_record(node: Node, macs: Mapping[str, str]) -> Files:
    """Return the record of NIC names and MAC addresses, used to distinguish a renamed NIC from a removed one."""
    plugs = {plug.nic for port in node.ports for plug in port.plugs}
    if not macs.keys() >= plugs:
        return {}
    uplink = {nic for nic in macs if nic == node.uplink_plug}
    return {naming.KNOWN: text("".join(f"{name} {macs[name]}\n" for name in sorted(plugs | uplink)))}


async def names(_node: Node, host: Host) -> dict[str, str]:
    """Read the names and MAC addresses that the mesh's NICs had at the last bootstrap."""
    return parse_output(host.name, ("cat", naming.KNOWN), naming.recorded_macs, await host.read(naming.KNOWN) or "")


def _links(host: Host, output: str) -> dict[str, Link]:
    return parse_output(host.name, SHOW_ADDRESSES, links, output)
