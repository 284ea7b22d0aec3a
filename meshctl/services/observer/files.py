"""Render the observer's unit and settings. A version of the agent works only with the settings of that version."""

import json
from collections.abc import Iterable

from meshctl.agent.observer.record import UNIT
from meshctl.host.base import Files, text
from meshctl.services.northbound import remote_options
from meshctl.services.systemd import agent, resident
from meshctl.services.templates import environment
from meshctl.topology import Node, Topology
from meshctl.topology import instance_reach as reach
from meshctl.topology.monitoring import ALERTMANAGER, NODE_EXPORTER, PROMETHEUS

SETTINGS = "/usr/local/lib/meshctl/observer.json"
_WEB_SERVERS = {"meshctl-node": NODE_EXPORTER, "meshctl-prometheus": PROMETHEUS, "meshctl-alertmanager": ALERTMANAGER}


def observer_files(topology: Topology, node: Node) -> Files:
    """Return the unit and its settings."""
    command = agent.command(topology, "observe", SETTINGS)
    template = environment(__package__).get_template("observer.service.j2")
    unit = template.render(command=command, watchdog=resident.watchdog_settings(topology))
    settings = json.dumps(_settings(topology, node), indent=1)
    return {resident.unit_file(UNIT): text(unit), SETTINGS: text(f"{settings}\n")}


def _settings(topology: Topology, node: Node) -> dict[str, object]:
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
        "uplink": _uplink(topology, node),
        "nbctl": remote_options(topology, node),
        "limits": _limits(topology),
        "lan_ports": {one.network: _nic_below(node, one.parent) for one in node.attachments},
    }


def _limits(topology: Topology) -> dict[str, list[str]] | None:
    """Return what the ACLs of OVN's routers close and admit, or None if the firewall is off."""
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


def _uplink(topology: Topology, node: Node) -> dict[str, object] | None:
    """Return None if the hosts are the uplink's routers themselves. BGP then watches the uplink."""
    uplink = topology.uplink
    if uplink is None or uplink.held_by_hosts or node.uplink_nic is None:
        return None
    return {"nic": node.uplink_nic, "plug": node.uplink_plug, "routers": list(map(str, uplink.gateways))}


def _nic_below(node: Node, interface: str) -> str:
    """Return the NIC or bond below an interface. A bridge has a carrier as long as any instance is connected to it."""
    below = {node.management_device: node.management_nic, node.uplink_nic: node.uplink_plug}
    return below.get(interface) or interface
