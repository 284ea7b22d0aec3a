"""The floating role, which runs a separate keepalived on every host except a witness."""

import asyncio
from typing import ClassVar

from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem, Role
from meshctl.host.base import Files, Host
from meshctl.services.apt import software
from meshctl.services.apt.distributions import KEEPALIVED
from meshctl.services.floating import RELAY, SOCKET, UNIT
from meshctl.services.parsing import parse_output
from meshctl.services.systemd.removal import present_anywhere, stop
from meshctl.services.systemd.units import refuse_masked, start_units, units, unread
from meshctl.topology import Node

from . import conflicts, files, health, parse, removal
from .files import CONFIG, UNIT_FILES


class FloatingRole(Role):
    """The role that configures the floating address, or removes it if the topology has none."""

    name: ClassVar[str] = "floating"
    summary: ClassVar[str] = "one address for the Incus API and S3, on a healthy host"
    needs: ClassVar[frozenset[str]] = frozenset({"incus", "ceph_gateway"})
    carries: ClassVar[bool] = False
    poll: ClassVar[float] = 1.0

    def is_in_topology(self) -> bool:
        """Return whether the topology has a floating address."""
        return self.topology.floating is not None

    async def has_other_work(self, cluster: Cluster) -> bool:
        """Return whether a host is still configured for a floating address."""
        return await present_anywhere(cluster, CONFIG)

    def render(self, node: Node) -> Files:
        """Return the configuration and the units, or no files if the host never holds the address."""
        floating = self.topology.floating
        return files.render(self.topology, floating, node) if floating and not node.witness else {}

    async def foresee(self, cluster: Cluster) -> None:
        """Refuse an unusable address before it is added to any certificate."""
        await self.prepare(cluster)

    async def prepare(self, cluster: Cluster) -> None:
        """Raise RefusedError if a new address is in use or outside the management network."""
        if self.topology.floating:
            await conflicts.refuse_unusable(cluster, self.topology.floating)

    async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
        """Open the Incus port on the floating address, and then start keepalived."""
        if not (rendered := self.render(node)):
            await removal.remove(node, host, cluster)
            return
        await software.install_for_section(host, cluster, "floating", [KEEPALIVED])
        written = await host.put(rendered)
        argv = ["ss", "-Hltn", f"sport = :{self.topology.incus.port}"]
        seen, sockets = await asyncio.gather(units(host, *UNIT_FILES), host.query(argv))
        refuse_masked(host, seen.values())
        if written.intersection(UNIT_FILES.values()) or any(unit.stale for unit in seen.values()):
            await host.run(["systemctl", "daemon-reload"], reason="the units of the floating address have changed")
        if parse_output(host.name, argv, parse.listens_everywhere, sockets.stdout):
            await stop(host, SOCKET, RELAY, reason="Incus listens on all addresses itself")
        else:
            await _run_unit(host, SOCKET, (UNIT_FILES[SOCKET], UNIT_FILES[RELAY]), written)
        await _run_unit(host, UNIT, (UNIT_FILES[UNIT], CONFIG), written)

    async def verify(self, cluster: Cluster) -> list[Problem]:
        """Check that one host holds the address, that Incus answers on it, and that the other hosts could take it."""
        if not (floating := self.topology.floating):
            return []
        states = await cluster.each(lambda node, host: health.read_state(self.topology, floating, node, host))
        return health.problems(self.topology, floating, {name: state for name, state in states.items() if state})


async def _run_unit(host: Host, name: str, paths: tuple[str, ...], written: frozenset[str]) -> None:
    """Enable a unit, and restart it if it is stopped or has not read its files."""
    seen, changed = await asyncio.gather(units(host, name), unread(host, name, *paths))
    if not seen[name].enabled:
        await host.run(["systemctl", "enable", name], reason=f"{name} would not start at boot")
    if changed or written.intersection(paths) or not seen[name].runs:
        await start_units(host, name, reason=f"{name} is stopped or its configuration has changed", restart=True)
