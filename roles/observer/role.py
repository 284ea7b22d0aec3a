"""Run the observer (`meshctl/agent/observer/`) on every host."""

import json
from collections.abc import Iterable, Iterator, Mapping
from typing import ClassVar

from meshctl.agent.observer.peers import PORT
from meshctl.agent.observer.record import FILE, UNIT
from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem, Role
from meshctl.host.base import Files, Host, text
from meshctl.services.northbound import remote_options
from meshctl.services.observations import Observation, read_observation
from meshctl.services.systemd import agent, resident
from meshctl.services.templates import environment
from meshctl.topology import Node
from meshctl.topology import instance_reach as reach
from meshctl.topology.monitoring import ALERTMANAGER, NODE_EXPORTER, PROMETHEUS

from . import issues

SETTINGS = "/usr/local/lib/meshctl/observer.json"
_WEB_SERVERS = {"meshctl-node": NODE_EXPORTER, "meshctl-prometheus": PROMETHEUS, "meshctl-alertmanager": ALERTMANAGER}


class ObserverRole(Role):
    """The role whose service publishes the record that `status`, `doctor`, the alerts and `why` read."""

    name: ClassVar[str] = "observer"
    summary: ClassVar[str] = "every host measures what its instances get, and bypasses parts that hang"
    needs: ClassVar[frozenset[str]] = frozenset({"agent", "incus_network", "incus_storage"})
    carries: ClassVar[bool] = False
    disturbs_host: ClassVar[bool] = False
    poll: ClassVar[float] = 1.0

    def render(self, node: Node) -> Files:
        """Return the unit and its settings."""
        command = agent.command(self.topology, "observe", SETTINGS)
        template = environment(__package__).get_template("observer.service.j2")
        unit = template.render(command=command, watchdog=resident.watchdog_settings(self.topology))
        return {resident.unit_file(UNIT): text(unit), SETTINGS: text(f"{json.dumps(self._settings(node), indent=1)}\n")}

    def _settings(self, node: Node) -> dict[str, object]:
        topology = self.topology
        return {
            "name": node.name,
            "hosts": {one.name: str(one.loopback) for one in topology.nodes},
            "disks": [disk.path for disk in node.disks],
            "bypass": topology.ceph.bypass_disks,
            "pool": topology.ceph.pool if node.runs_instances and topology.osd_count else "",
            "frr": topology.routing.protocol != "static",
            "ports": {
                "ssh": ("", topology.ssh.port),
                **{name: (str(node.loopback), port) for name, port in _WEB_SERVERS.items() if topology.monitoring},
            },
            "uplink": self._uplink(node),
            "nbctl": remote_options(topology, node),
            "limits": self._limits(),
            "lan_ports": {one.network: _nic_below(node, one.parent) for one in node.attachments},
        }

    def _limits(self) -> dict[str, list[str]] | None:
        """Return what the ACLs of OVN's routers close and admit, or None if the firewall is off."""
        topology = self.topology
        if not topology.firewall.enabled:
            return None
        limits: dict[str, Iterable[object]] = {
            "hosts": reach.host_prefixes(topology),
            "closed": reach.closed_prefixes(topology),
            "private": reach.private_prefixes(topology),
            "published": reach.published_ports(topology),
            "tenant_networks": reach.tenant_networks(topology),
            "projects_with_networks": [name for name, one in topology.incus.projects.items() if one.uplinks],
            "clients": topology.firewall.clients,
            "nas_clients": topology.firewall.nas_clients,
            "nas_ports": reach.NAS_PORTS,
        }
        return {key: list(dict.fromkeys(map(str, values))) for key, values in limits.items()}

    def _uplink(self, node: Node) -> dict[str, object] | None:
        """Return None if the hosts are the uplink's routers themselves. BGP then watches the uplink."""
        uplink = self.topology.uplink
        if uplink is None or uplink.held_by_hosts or node.uplink_nic is None:
            return None
        return {"nic": node.uplink_nic, "plug": node.uplink_plug, "routers": list(map(str, uplink.gateways))}

    async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
        """Start the service."""
        cluster.harmless()
        await agent.run_service(host, UNIT, self.render(node))

    async def verify(self, cluster: Cluster) -> list[Problem]:
        """Check that each record is complete, and has no fault that would make maintenance unsafe."""
        seen = await cluster.each(lambda _node, host: read_observation(self.topology, host))
        resident.note_missing(cluster, UNIT, {name: one.installed for name, one in seen.items()})
        faults = (one for one in issues.findings(self.topology, seen) if one.issue not in issues.BESIDE_MAINTENANCE)
        return [*(Problem(one.host, one.evidence, "", "", one.command, one.fix) for one in faults), *gaps(seen)]


def _nic_below(node: Node, interface: str) -> str:
    """Return the NIC or bond below an interface. A bridge has a carrier as long as any instance is connected to it."""
    below = {node.management_device: node.management_nic, node.uplink_nic: node.uplink_plug}
    return below.get(interface) or interface


def gaps(seen: Mapping[str, Observation]) -> Iterator[Problem]:
    """Yield a problem for everything that a running observer cannot observe."""
    records = {name: one.record for name, one in seen.items() if one.record}
    for name, record in records.items():
        for subject, reason in record.unknown.items():
            yield Problem(name, f"the observer cannot check {subject}", "a current reading", reason, f"cat {FILE}")
        if unheard := ", ".join(sorted(records.keys() - {name, *record.figures.get("heard", records)})):
            what, advice = "a faulty disk or uplink would not be bypassed", f"Let UDP port {PORT} pass in the mesh."
            yield Problem(name, what, "the measurements of all hosts", f"none from {unheard}", f"cat {FILE}", advice)
