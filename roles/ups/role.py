"""The ups role, which sets up Network UPS Tools (NUT).

Every host runs the UPS monitor. The host that is connected to the UPS also runs the NUT driver and server.
"""

import asyncio
import re
import secrets
from collections.abc import Iterator, Mapping, Sequence
from typing import ClassVar

from meshctl.contract.advice import bootstrap_first
from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem, Role
from meshctl.errors import RefusedError
from meshctl.host.base import Files, Host
from meshctl.host.managed import HEADER
from meshctl.services.apt import software
from meshctl.services.apt.distributions import NUT_CLIENT, NUT_SERVER
from meshctl.services.secret_files import read_secret
from meshctl.services.systemd.units import refuse_masked, start_units, units, unread
from meshctl.topology import Node, Topology
from meshctl.topology.ups import Ups

from . import files, removal
from .files import ENUMERATOR, MONITOR_UNIT, SERVER_UNIT, Passwords
from .reading import Reading, read

_IN_USE = re.compile(r"""^\s*MODE\s*=\s*["']?(standalone|netserver|netclient)""", re.MULTILINE)
_PASSWORD = re.compile(r"^password = (\w+)$", re.MULTILINE)
_DRIVER_STARTS = 60.0


class UpsRole(Role):
    """The role that configures NUT, or removes that configuration if the topology has no `ups` section."""

    name: ClassVar[str] = "ups"
    summary: ClassVar[str] = "all hosts shut down when the battery of the UPS is low"
    needs: ClassVar[frozenset[str]] = frozenset({"instances"})
    carries: ClassVar[bool] = False
    poll: ClassVar[float] = 1.0

    def __init__(self, topology: Topology) -> None:
        super().__init__(topology)
        self._passwords = Passwords(secrets.token_hex(16), secrets.token_hex(16))

    def is_in_topology(self) -> bool:
        """Return whether the topology has a UPS."""
        return self.topology.ups is not None

    async def has_other_work(self, cluster: Cluster) -> bool:
        """Return whether a host still has meshctl's configuration of NUT."""
        return any(await asyncio.gather(*map(removal.is_configured, cluster.hosts.values())))

    def render(self, node: Node) -> Files:
        """Return the NUT configuration files that contain no passwords."""
        return files.public(self.topology.ups, node) if self.topology.ups else {}

    async def foresee(self, cluster: Cluster) -> None:
        """Check that the password file is readable and that no host has the operator's own NUT configuration."""
        await self.prepare(cluster)

    async def prepare(self, cluster: Cluster) -> None:
        """Read the password for an external NUT server, or the passwords that an earlier run created."""
        if not (ups := self.topology.ups):
            return
        await cluster.each(_refuse_foreign)
        if ups.secret:
            self._passwords = Passwords(read_secret(self.topology, self.topology.nodes[0], "ups.secret", ups.secret))
        elif ups.host and HEADER in (users := await cluster.hosts[ups.host].read(files.USERS) or ""):
            match _PASSWORD.findall(users):
                case [primary, secondary]:
                    self._passwords = Passwords(secondary, primary)

    async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
        """Install and configure NUT.

        The UPS monitor is started only if the UPS answers and its status would not trigger an immediate shutdown.
        """
        if not (ups := self.topology.ups):
            await removal.remove(node, host, cluster)
            return
        serves = ups.host == node.name
        await software.install_for_section(host, cluster, "ups", [NUT_CLIENT, NUT_SERVER] if serves else [NUT_CLIENT])
        if not serves:
            await removal.remove_server(host, reason="the UPS is not connected to this host")
        written = await host.put({**self.render(node), **files.private(self.topology, ups, node, self._passwords)})
        if serves:
            await _serve(host, written)
        if await _outdated(host, MONITOR_UNIT, (files.MODE, files.MONITOR), written):
            await self._await_ups(host, ups)
            await start_units(
                host, MONITOR_UNIT, reason="the UPS monitor is stopped or its configuration has changed", restart=True
            )

    async def _await_ups(self, host: Host, ups: Ups) -> None:
        address = self.topology.ups_address

        async def silent() -> str:
            seen = await read(host, address)
            if seen.critical:
                what = f"{address} reports {' '.join(sorted(seen.flags))}, so its monitor would shut the host down"
                raise RefusedError(host.name, what, advice="Run bootstrap again when the battery is charging.")
            return seen.error and f"{seen.error}. {_advice(ups)}"

        # The host with the UPS may still be installing its packages.
        seconds = _DRIVER_STARTS if ups.host in {None, host.name} else 5 * _DRIVER_STARTS
        await host.until(f"the UPS {address}", silent, timeout=seconds)

    async def verify(self, cluster: Cluster) -> list[Problem]:
        """Check that every host can read the UPS status and is logged in to the NUT server."""
        if not (ups := self.topology.ups):
            return []
        address = self.topology.ups_address
        return list(problems(self.topology, ups, await cluster.each(lambda _node, host: read(host, address))))


def problems(topology: Topology, ups: Ups, readings: Mapping[str, Reading]) -> Iterator[Problem]:
    """Yield a problem for each host that would not shut down on low battery."""
    address, what = topology.ups_address, "the host would not shut down on low battery"
    for name, reading in readings.items():
        if not reading.monitor.active:
            advice = bootstrap_first(f"`meshctl bootstrap {topology.source}` starts the UPS monitor.")
            yield Problem(
                name, what, f"{MONITOR_UNIT} active", reading.monitor.state, "journalctl -u nut-monitor", advice
            )
        elif reading.error:
            yield Problem(name, what, "the status of the UPS", reading.error, f"upsc {address}", _advice(ups))
    name, first = next(iter(readings.items()))
    if all(reading.monitor.active and not reading.error for reading in readings.values()) and first.logins < len(
        readings
    ):
        advice = (
            "`journalctl -u nut-monitor` on each host shows whether the server accepts `ups.user` and `ups.secret`."
        )
        expected, seen = f"{len(readings)} logins", f"{first.logins}"
        yield Problem(
            name,
            "the NUT server would not wait for every host to shut down",
            expected,
            seen,
            f"upsc -c {address}",
            advice,
        )


def _advice(ups: Ups) -> str:
    if ups.host:
        return f"Check the UPS cable and `ups.driver`. On {ups.host}, read `journalctl -u nut-driver@{ups.name}`."
    return "Check `ups.server` and `ups.name`, and that the server permits the addresses of all hosts."


async def _refuse_foreign(node: Node, host: Host) -> None:
    mode = await host.read(files.MODE) or ""
    if HEADER not in mode and _IN_USE.search(mode):
        advice = f"Set MODE=none in {files.MODE} to let meshctl configure NUT, or delete `ups` from the topology."
        raise RefusedError(node.name, "NUT is already configured on this host", advice=advice)


async def _serve(host: Host, written: frozenset[str]) -> None:
    if files.RETRY in written or (await units(host, SERVER_UNIT))[SERVER_UNIT].stale:
        await host.run(["systemctl", "daemon-reload"], reason=f"{SERVER_UNIT} has changed")
    if await _outdated(host, SERVER_UNIT, (files.MODE, files.DRIVER, files.SERVER, files.USERS), written):
        await start_units(host, ENUMERATOR, reason="the UPS driver must load the current configuration", restart=True)
        await start_units(
            host, SERVER_UNIT, reason="the NUT server is stopped or its configuration has changed", restart=True
        )


async def _outdated(host: Host, unit: str, paths: Sequence[str], written: frozenset[str]) -> bool:
    """Return whether the unit must be restarted, and enable it if it would not start at boot."""
    seen = await units(host, unit, "nut.target")
    refuse_masked(host, seen.values())
    if disabled := [one.name for one in seen.values() if one.disabled]:
        await host.run(["systemctl", "enable", *disabled], reason="the next boot would not start NUT")
    return bool(written.intersection(paths) or not seen[unit].runs or await unread(host, unit, *paths))
