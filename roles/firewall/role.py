"""The firewall role, which restricts the mesh's services to the cluster's hosts."""

import asyncio
from pathlib import Path
from typing import ClassVar

from meshctl.contract.advice import bootstrap_first
from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem, Role
from meshctl.host.base import Files, Host, text
from meshctl.services.network import deadman
from meshctl.services.systemd.removal import erase, give_back, present, stop
from meshctl.services.systemd.units import reload_if_stale, units
from meshctl.services.templates import environment
from meshctl.topology import Node

from .announcements import announce_limits
from .nas_clients import refuse_nas_clients
from .outside_clients import refuse_outside_clients
from .rules import rules

RULES = deadman.FILTER
UNIT = "meshctl-firewall.service"
UNIT_FILE = f"/etc/systemd/system/{UNIT}"
AT_BOOT = f"/etc/systemd/system/sysinit.target.wants/{UNIT}"
BESIDE_NFTABLES = "/etc/systemd/system/nftables.service.d/meshctl.conf"
"""The drop-in for nftables.service that reloads meshctl's rules.

It is needed because nftables.service flushes all rules when it starts, reloads or stops.
"""
LOADED = "/run/meshctl-firewall"
"""The file in which the systemd unit records the rules that it has loaded."""

CHECK = ("sh", "-s", "--", LOADED, RULES, AT_BOOT)
_SCRIPT = Path(__file__).with_name("check.sh").read_bytes()
_ABSENT = "absent"
_UNITS = (UNIT, "nftables.service")

_DEADLINE = 100.0
"""The seconds until a host rolls back new rules.

Other roles install packages and reload systemd at the same time, in the first bootstrap and after an upgrade of
meshctl. Every call of systemctl waits for those reloads, and each of them takes several seconds on a busy host.
"""


class Firewall(Role):
    """The role that manages meshctl's nftables tables and leaves all other tables unchanged."""

    name: ClassVar[str] = "firewall"
    summary: ClassVar[str] = "Only the cluster's hosts can reach Ceph, OVN and Incus on the mesh."
    needs: ClassVar[frozenset[str]] = frozenset({"system", "links"})

    def render(self, node: Node) -> Files:
        """Return the rules and the units that load them, or no files if the firewall is disabled."""
        if not self.topology.firewall.enabled:
            return {}
        env, names = environment(__package__), {"rules": RULES, "loaded": LOADED}
        return {
            RULES: text(rules(self.topology, node)),
            UNIT_FILE: text(env.get_template("meshctl-firewall.service.j2").render(names)),
            BESIDE_NFTABLES: text(env.get_template("nftables.conf.j2").render(names)),
        }

    async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
        """Load the firewall rules in one transaction.

        The host restores its previous rules unless a new SSH connection confirms the change. Raises RefusedError if the
        rules would cut off machines that currently use the cluster, or instances that use the NAS.
        """
        files = self.render(node)
        if not files:
            await remove_firewall(host, reason="the topology disables the firewall")
            return
        await announce_limits(node, host, cluster)
        differing, fault, seen = await asyncio.gather(host.differing(files), _fault(host), units(host, *_UNITS))
        if not differing and not fault:
            if any(unit.stale for unit in seen.values()):
                await reload_if_stale(host, *_UNITS, reason="the firewall's units have changed")
            return
        if fault == _ABSENT:
            await refuse_outside_clients(self.topology, node, host, cluster)
        await refuse_nas_clients(self.topology, host, cluster)
        deadline = deadman.deadline(self.topology, _DEADLINE)
        async with deadman.guarded(host, {*files, AT_BOOT}, (), deadline=deadline):
            await host.put(files)
            reason = "the firewall rules have changed" if differing else fault
            await host.run(["systemctl", "enable", UNIT], reason=reason)  # This also reloads systemd's units.
            await host.run(["systemctl", "reload-or-restart", UNIT], reason=reason)

    async def verify(self, cluster: Cluster) -> list[Problem]:
        """Check that every host has the rules loaded and will load them at the next boot."""
        if not self.topology.firewall.enabled:
            return []
        found = await cluster.each(lambda _node, host: _fault(host))
        return [
            Problem(
                name, "the packet filter lets outside machines into the mesh", "meshctl's rules", fault,
                "nft list table inet meshctl", bootstrap_first("Run bootstrap to load the rules again."),
            )
            for name, fault in found.items()
            if fault
        ]  # fmt: skip


async def _fault(host: Host) -> str:
    return (await host.query(CHECK, stdin=_SCRIPT)).stdout.strip()


async def remove_firewall(host: Host, *, reason: str) -> None:
    """Remove the firewall's files and stop its unit, which deletes the nftables tables."""
    if found := await present(host, RULES, UNIT_FILE, BESIDE_NFTABLES):
        await stop(host, UNIT, reason=reason)
        await erase(host, RULES, reason=reason)
        await give_back(host, [path for path in found if path != RULES], reason=reason)
        await host.run(["systemctl", "daemon-reload"], reason=reason)
