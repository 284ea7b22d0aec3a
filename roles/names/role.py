"""The names role, which runs NSD as a secondary server for the zone of `incus.domain` on every host."""

import asyncio
from pathlib import Path
from typing import ClassVar

from meshctl.contract.advice import bootstrap_first
from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem, Role
from meshctl.host.base import Files, Host
from meshctl.services.apt import distributions, software
from meshctl.services.network.management import located
from meshctl.services.parsing import parse_output
from meshctl.services.systemd import agent, resident
from meshctl.services.systemd.removal import present_anywhere
from meshctl.services.systemd.units import units
from meshctl.topology import Node

from . import files, removal
from .files import PRESET, PUBLISHER, REFRESH, SERVER

_PROBE = Path(__file__).with_name("probe.py").read_bytes()
_REPLY_SECONDS = 2
_MISSED_TRANSFERS = 8
"""The number of transfers that may fail before the server's copy of the zone counts as outdated."""


class NamesRole(Role):
    """The role that serves the names of instances to the LAN. The incus_network role creates their zone."""

    name: ClassVar[str] = "names"
    summary: ClassVar[str] = "every host answers DNS queries for the names of instances"
    needs: ClassVar[frozenset[str]] = frozenset({"agent", "incus_network"})
    carries: ClassVar[bool] = False
    poll: ClassVar[float] = 1.0

    def is_in_topology(self) -> bool:
        """Return whether the topology has a domain for its instances."""
        return self.topology.incus.domain is not None

    async def has_other_work(self, cluster: Cluster) -> bool:
        """Return whether a host still has the name server."""
        return await present_anywhere(cluster, PRESET)

    def _serves(self, node: Node) -> bool:
        return self.is_in_topology() and not node.witness

    def render(self, node: Node) -> Files:
        """Return the configuration and the units, or no files if the host serves no names."""
        if not self._serves(node):
            return {}
        topology = self.topology
        return {**files.preset(), **files.server_files(topology, node), **files.publisher_files(topology, node)}

    async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
        """Install and start both services, or remove them."""
        if not self._serves(node):
            await removal.remove(node, host, cluster)
            return
        await software.install_for_section(host, cluster, "incus.domain", [distributions.NSD], first=files.preset())
        await host.put(files.preset())
        await resident.keep_running(host, SERVER, files.server_files(self.topology, node))
        await agent.run_service(host, PUBLISHER, files.publisher_files(self.topology, node))

    async def verify(self, cluster: Cluster) -> list[Problem]:
        """Check that every host answers with a recent copy of the zone, and writes the records of its instances."""
        found = await cluster.each(self._problems)
        return [problem for own in found.values() for problem in own if problem]

    async def _problems(self, node: Node, host: Host) -> tuple[Problem | None, ...]:
        if not self._serves(node):
            return ()
        return await asyncio.gather(self._check_server(node, host), _check_publisher(host))

    async def _check_server(self, node: Node, host: Host) -> Problem | None:
        domain, timeouts = str(self.topology.incus.domain), self.topology.timeouts
        address = (await located(node, host)).management
        argv = ["python3", "-", address, domain, f"{timeouts.stretched(_REPLY_SECONDS):g}"]
        result = await host.query(argv, stdin=_PROBE, ok=(0, 1))
        command = f"journalctl -u {SERVER}; ss -lunp sport = :53; incus config get core.dns_address"
        if not result.ok:
            what = f"the host does not answer DNS queries for {domain}"
            advice = f"If another program uses port 53 of {address}, stop it. Then run bootstrap."
            seen = result.stderr.strip()
            return Problem(node.name, what, "the zone's SOA record", seen, command, advice, unit=SERVER)
        age = parse_output(host.name, argv, int, result.stdout)
        if age > timeouts.stretched(_MISSED_TRANSFERS * REFRESH):
            what = f"the host answers with outdated names for {domain}"
            advice = "Check that Incus works on this host, and then run bootstrap."
            return Problem(node.name, what, f"a transfer every {REFRESH} s", f"none for {age} s", command, advice)
        return None


async def _check_publisher(host: Host) -> Problem | None:
    unit = (await units(host, PUBLISHER, files=False))[PUBLISHER]
    if unit.active:
        return None
    what, advice = (
        "the host's instances in the LAN get no names",
        bootstrap_first("Run bootstrap to start the service."),
    )
    command = f"journalctl -u {PUBLISHER}"
    return Problem(host.name, what, f"{PUBLISHER} active", unit.state, command, advice, unit=PUBLISHER)
