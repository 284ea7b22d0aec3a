"""The uplink role, which prepares the kernel for routing the uplink and verifies BGP and VRRP."""

import asyncio
from pathlib import Path, PurePosixPath
from typing import ClassVar

from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem, Role
from meshctl.host.base import Files, Host, text
from meshctl.services.network import routers, vtysh
from meshctl.services.parsing import parse_output
from meshctl.services.systemd.removal import erase, present, present_anywhere, stop
from meshctl.services.systemd.units import reload_if_stale, start_units, units
from meshctl.services.templates import environment, program
from meshctl.topology import Node

from . import parse
from .checks import UplinkState, uplink_problems

SCRIPT = "/usr/local/lib/meshctl/uplink"
UNIT = "meshctl-uplink.service"
UNIT_FILE = f"/etc/systemd/system/{UNIT}"

ROUTES = ("ip", "-j", "-4", "route", "show", "table", str(routers.TABLE), "default")


class UplinkRole(Role):
    """The role that lets the hosts peer with the provider over BGP and share a gateway address through VRRP.

    The BGP and VRRP daemons themselves are configured by the frr role.
    """

    name: ClassVar[str] = "uplink"
    summary: ClassVar[str] = "Hosts as routers of the uplink: BGP with the provider, and a shared gateway address"
    needs: ClassVar[frozenset[str]] = frozenset({"frr"})
    poll: ClassVar[float] = 0.5

    def is_in_topology(self) -> bool:
        """Return whether the hosts are routers of the uplink."""
        return self.topology.uplink is not None and self.topology.uplink.bgp is not None

    async def has_other_work(self, cluster: Cluster) -> bool:
        """Return whether a host still has the uplink script."""
        return await present_anywhere(cluster, SCRIPT, UNIT_FILE)

    def render(self, node: Node) -> Files:
        """Return the uplink script and its unit, or no files if the hosts are not uplink routers."""
        uplink = self.topology.uplink
        if uplink is None or uplink.bgp is None:
            return {}
        vrid, env = uplink.bgp.vrrp, environment(__package__)
        vrrp, mac = routers.vrrp_device(vrid) if vrid else "", f"00:00:5e:00:01:{vrid or 0:02x}"  # RFC 5798, 7.3
        settings = (
            f"nic={node.uplink_nic} table={routers.TABLE}\nvrrp='{vrrp}' mac={mac} gateway={uplink.gateway4.ip}\n"
        )
        script = program(Path(__file__).with_name("uplink.sh"), settings)
        unit = env.get_template("meshctl-uplink.service.j2").render(script=SCRIPT)
        return {SCRIPT: text(script, mode=0o755), UNIT_FILE: text(unit)}

    async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
        """Install the script and its unit, and restart the unit if a device or routing rule is missing."""
        del cluster
        files = self.render(node)
        if not files:
            await remove_uplink(host, reason="the hosts are no longer routers of the uplink")
            return
        differing, unit = await asyncio.gather(host.differing(files), units(host, UNIT))
        if SCRIPT in differing and unit[UNIT].runs:
            await stop(host, UNIT, reason="the gateway device or the routing rules have changed", disable=False)
        written = await host.put(files)
        if not unit[UNIT].enabled:
            await host.run(["systemctl", "enable", UNIT], reason="the uplink unit would not start at boot")
        if written or unit[UNIT].stale:
            await reload_if_stale(host, UNIT, reason=f"{UNIT} has changed")
        if reason := "; ".join(await _missing(host)):
            await start_units(host, UNIT, reason=reason, restart=True)

    async def verify(self, cluster: Cluster) -> list[Problem]:
        """Check the BGP session and default route of each provider, the announced prefixes, and the VRRP state."""
        uplink = self.topology.uplink
        if uplink is None or uplink.bgp is None:
            return []
        return list(uplink_problems(self.topology, uplink.bgp, await cluster.each(self.look)))

    async def look(self, _node: Node, host: Host) -> UplinkState:
        """Read the BGP, VRRP and routing state of one host."""
        result, routes, missing = await asyncio.gather(
            routers.ask(self.topology, host), host.query(ROUTES, ok=None), _missing(host)
        )
        return UplinkState(
            parse_output(host.name, result.argv, vtysh.sessions, result.stdout),
            parse_output(host.name, result.argv, parse.announced_prefixes, result.stdout),
            parse_output(host.name, result.argv, parse.vrrp, result.stdout),
            parse_output(host.name, ROUTES, parse.default_gateways, routes.stdout),
            missing,
        )


async def remove_uplink(host: Host, *, reason: str) -> None:
    """Stop the uplink unit and remove its files."""
    if found := await present(host, SCRIPT, UNIT_FILE):
        await stop(host, UNIT, reason=reason)
        await erase(host, *found, reason=reason)
        await host.run(["systemctl", "daemon-reload"], reason=reason)


async def _missing(host: Host) -> tuple[str, ...]:
    result = await host.query([SCRIPT, "check"], ok=None)
    return (
        tuple(result.stdout.splitlines()) if result.ok else (f"{PurePosixPath(SCRIPT).name}: {result.stderr.strip()}",)
    )
