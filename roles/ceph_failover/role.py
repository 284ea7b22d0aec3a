"""Run the service (`meshctl/agent/failover/`) that marks the OSDs of a lost host down."""

import asyncio
import json
from collections.abc import Iterator, Mapping
from typing import ClassVar

from meshctl.agent.failover.beacons import HEARD, PORT
from meshctl.agent.verdict import SILENCE
from meshctl.contract.advice import bootstrap_first
from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem, Role
from meshctl.host.base import Files, Host, text
from meshctl.services.network.lan_addresses import lan_addresses
from meshctl.services.systemd import agent, resident
from meshctl.services.systemd.removal import present_anywhere
from meshctl.services.systemd.units import Unit, units
from meshctl.services.templates import environment
from meshctl.topology import Node

UNIT = "meshctl-ceph-failover.service"
SETTINGS = "/usr/local/lib/meshctl/ceph-failover.json"


class CephFailoverRole(Role):
    """The role that runs the route watch on every host. The role `ceph_mon` shortens Ceph's own timers."""

    name: ClassVar[str] = "ceph_failover"
    summary: ClassVar[str] = "Ceph hears of a lost host as soon as routing does"
    needs: ClassVar[frozenset[str]] = frozenset({"agent", "ceph_mon"})
    carries: ClassVar[bool] = False

    def is_in_topology(self) -> bool:
        """Return whether the cluster survives the loss of a host, and `ceph.fast_failover` is on."""
        return self.topology.fails_over_fast

    async def has_other_work(self, cluster: Cluster) -> bool:
        """Return whether a host still has the service."""
        return await present_anywhere(cluster, resident.unit_file(UNIT))

    def render(self, node: Node) -> Files:
        """Return the unit, and the file that describes the other hosts."""
        if not self.is_in_topology():
            return {}
        command = agent.command(self.topology, "watch-routes", SETTINGS)
        template = environment(__package__).get_template("failover.service.j2")
        unit = template.render(command=command, watchdog=resident.watchdog_settings(self.topology))
        return {resident.unit_file(UNIT): text(unit), SETTINGS: text(f"{json.dumps(self._settings(node), indent=1)}\n")}

    def _settings(self, node: Node) -> dict[str, object]:
        delay, lan = self.topology.incus.healing_delay, lan_addresses(self.topology, node)
        peers = [
            {
                "name": peer.name,
                "address": str(peer.loopback),
                "links": [port.peer_ip or f"ff02::1%{port.nic}" for port in node.ports if port.peer == peer.name],
                "incus_port": self.topology.incus.port,
                "lan_address": lan.get(peer.name, ""),
            }
            for peer in self.topology.nodes
            if peer != node
        ]
        hurries = self.topology.heals and delay < SILENCE
        return {"name": node.name, "address": str(node.loopback), "delay": delay if hurries else 0, "peers": peers}

    async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
        """Start the service, or remove it."""
        cluster.harmless()
        if files := self.render(node):
            await agent.run_service(host, UNIT, files)
        else:
            await agent.remove_service(host, UNIT, SETTINGS, reason="fast failover is off")

    async def verify(self, cluster: Cluster) -> list[Problem]:
        """Check that the services run and hear each other."""
        found = await cluster.each(_read_service) if self.is_in_topology() else {}
        resident.note_missing(cluster, UNIT, {name: unit.installed for name, (unit, _) in found.items()})
        installed = {name: state for name, state in found.items() if state[0].installed}
        return [one for name in installed for one in _problems(self.topology.node(name), installed)]


async def _read_service(_node: Node, host: Host) -> tuple[Unit, list[str]]:
    """Return the state of the unit, and the neighbours that it has heard."""
    states, heard = await asyncio.gather(units(host, UNIT, files=False), host.read(HEARD))
    return states[UNIT], (heard or "").split()


def _problems(node: Node, services: Mapping[str, tuple[Unit, list[str]]]) -> Iterator[Problem]:
    (unit, heard), what = services[node.name], "the loss of a host would stall all instances for about 20 s"
    senders = {port.peer for port in node.ports if port.peer in services and services[port.peer][0].active}
    if not unit.active:
        advice = bootstrap_first("Run bootstrap to start the service.")
        yield Problem(node.name, what, f"{UNIT} active", unit.state, f"journalctl -u {UNIT}", advice, unit=UNIT)
    elif unheard := ", ".join(sorted(senders - set(heard))):
        advice = f"Let UDP port {PORT} pass between the hosts, and check that all have the same key for client.admin."
        yield Problem(node.name, what, "a beacon from each neighbour", f"none from {unheard}", f"cat {HEARD}", advice)
