"""The lan role, which connects the bridges of `lan` networks to the LAN and proves that frames get there."""

import asyncio
from pathlib import Path
from typing import ClassVar

from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem, Role
from meshctl.host.base import Files, Host, text
from meshctl.services.network import arp
from meshctl.services.systemd import resident
from meshctl.services.systemd.removal import present, present_anywhere, stop
from meshctl.services.templates import environment
from meshctl.topology import Node, Topology
from meshctl.topology.cabling import Attachment
from meshctl.topology.lans import known_neighbours, lan_attachments, patch_port, spare_macvlan_attachments

UNIT = "meshctl-lan.service"
DIRECTORY = "/usr/local/lib/meshctl/lan"
SCRIPT = f"{DIRECTORY}/patch"
_PROBE_SECONDS = 1


class LanRole(Role):
    """The role that installs the service for `lan` networks. The incus_network role creates their bridges."""

    name: ClassVar[str] = "lan"
    summary: ClassVar[str] = "instances on a network of type lan reach the LAN from every host"
    needs: ClassVar[frozenset[str]] = frozenset({"incus_network"})
    carries: ClassVar[bool] = False

    def is_in_topology(self) -> bool:
        """Return whether a host has a network of type lan to connect."""
        return any(map(self.render, self.topology.nodes))

    async def has_other_work(self, cluster: Cluster) -> bool:
        """Return whether a host still has the service."""
        return await present_anywhere(cluster, SCRIPT)

    def render(self, node: Node) -> Files:
        """Return the script and its unit, or no files if the host has nothing to connect."""
        attachments = lan_attachments(self.topology, node)
        entries = [f"{one.network}:{patch_port(one.network)}:{one.parent}:{one.vlan or ''}" for one in attachments]
        entries += [f"{one.network}::{one.parent}:" for one in spare_macvlan_attachments(self.topology, node)]
        if not entries:
            return {}
        template = environment(__package__).get_template("lan.service.j2")
        unit = template.render(script=SCRIPT, entries=entries, watchdog=resident.watchdog_settings(self.topology))
        script = Path(__file__).with_name("patch.sh").read_text()
        return {resident.unit_file(UNIT): text(unit), SCRIPT: text(script, mode=0o755)}

    async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
        """Install and start the service, or remove it with its devices."""
        del cluster
        if files := self.render(node):
            await resident.keep_running(host, UNIT, files)
        else:
            await disconnect(host, reason="the host has no network of type lan")

    async def verify(self, cluster: Cluster) -> list[Problem]:
        """Check that a neighbour in the LAN answers through each network's bridge on every host."""
        found = await cluster.each(lambda node, host: problems(self.topology, node, host))
        return [one for own in found.values() for one in own]


async def disconnect(host: Host, *, reason: str) -> None:
    """Remove the service and the devices that it created."""
    if await present(host, SCRIPT):
        await stop(host, UNIT, reason=reason, disable=False)
        await host.run([SCRIPT], reason=reason)
        await resident.retire(host, UNIT, DIRECTORY, reason=reason)


async def problems(topology: Topology, node: Node, host: Host) -> list[Problem]:
    """Return a problem for each of a host's `lan` networks in which no neighbour answers, and for dead NICs."""
    found = await asyncio.gather(
        *(_probe(topology, node, host, one) for one in lan_attachments(topology, node)),
        *(_check_carrier(host, one) for one in spare_macvlan_attachments(topology, node)),
    )
    return [one for one in found if one]


async def _check_carrier(host: Host, macvlan: Attachment) -> Problem | None:
    state = (await host.query(["cat", f"/sys/class/net/{macvlan.parent}/operstate"], ok=(0, 1))).stdout.strip()
    if state in {"up", "unknown"}:  # A driver that does not report its carrier has the state "unknown".
        return None
    return Problem(
        host.name,
        f"instances on the network {macvlan.network} have no link through {macvlan.parent}",
        "up",
        state or "no such interface",
        f"ip link show {macvlan.parent}; systemctl status {UNIT}",
        f"Check the cable and the switch port. If {UNIT} is not running, run bootstrap.",
    )


async def _probe(topology: Topology, node: Node, host: Host, lan: Attachment) -> Problem | None:
    """Send probes from the network's bridge. Like an instance, it has a MAC address other than the host's."""
    neighbours = known_neighbours(topology, node, lan)
    are_hosts = any(other.management in neighbours for other in topology.nodes)
    result = await arp.probe_addresses(host, lan.network, neighbours, _PROBE_SECONDS, leased=are_hosts)
    if result.status == arp.ANSWERED:
        return None
    carries = f"carries VLAN {lan.vlan} and " if lan.vlan else ""
    return Problem(
        node.name,
        f"instances on the network {lan.network} cannot reach the LAN through {lan.parent}",
        f"a reply from {' or '.join(neighbours)}",
        result.stderr.strip() or "no reply",
        f"bridge link; systemctl status {UNIT}",
        f"Check the cable, and that the switch port {carries}accepts several MAC addresses. "
        f"If {UNIT} is not running, run bootstrap.",
    )
