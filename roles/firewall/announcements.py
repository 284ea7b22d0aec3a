"""Tell the operator which traffic of a running cluster's instances the firewall is about to stop."""

from meshctl.contract.cluster import Cluster
from meshctl.host.base import Host
from meshctl.services.network import deadman
from meshctl.services.parsing import parse_output
from meshctl.topology import Node, Topology
from meshctl.topology import instance_reach as reach
from meshctl.topology.lans import lan_attachments

from .outside_clients import SOCKETS
from .parse import Connection, connections

_WITH_LIMITS = "table bridge meshctl"
"""A line that the rules have since they limit instances."""
_EXCEPTIONS = "list exceptions in `firewall.clients` (see docs/reference/ports.md)"


async def announce_limits(node: Node, host: Host, cluster: Cluster) -> None:
    """Add a note for each kind of traffic that the host's present rules pass, and the new ones stop."""
    topology, present = cluster.topology, await host.read(deadman.FILTER)
    if present is None:
        return
    if _WITH_LIMITS in present:
        known = set(reach.tenant_networks(topology))
        for old in cluster.earlier:
            known &= set(reach.tenant_networks(old))
        notes = _tenant_notes([name for name in reach.tenant_networks(topology) if name not in known])
    else:
        notes = _first_notes(topology, node) + await _connection_notes(topology, host)
    for note in notes:
        cluster.note(note)


def _first_notes(topology: Topology, node: Node) -> list[str]:
    bridges = ", ".join(dict.fromkeys(reach.nat_bridges(topology, 4) + reach.nat_bridges(topology, 6)))
    own = [f"the project {name}" for name, one in topology.incus.projects.items() if one.uplinks]
    notes = _tenant_notes([*reach.tenant_networks(topology), *own])
    if bridges or topology.uplink or reach.router_ranges(topology):
        notes.append(
            "instances behind NAT will no longer reach the BMCs, link-local addresses, or the hosts (such as SSH and "
            f"the Incus API), except for their ports {', '.join(reach.published_ports(topology))}; {_EXCEPTIONS}"
        )
    if bridges:
        notes.append(f"other machines will reach instances on {bridges} only through forwards; {_EXCEPTIONS}")
    if lans := ", ".join(one.network for one in lan_attachments(topology, node)):
        notes.append(f"instances on {lans} will no longer send frames with a host's address, or with two VLAN tags")
    return notes


def _tenant_notes(networks: list[str]) -> list[str]:
    if not networks:
        return []
    note = (
        f"all instances in {', '.join(networks)} count as tenants, and will reach no private address outside their "
        f"own networks except their name servers; {_EXCEPTIONS}"
    )
    return [note]


async def _connection_notes(topology: Topology, host: Host) -> list[str]:
    found = parse_output(host.name, SOCKETS, connections, (await host.query(SOCKETS)).stdout)
    listening = {one.port for one in found if one.peer is None}
    affected = {(str(one.peer), one.port) for one in found if one.port in listening and _will_be_closed(topology, one)}
    return [
        f"an instance behind the OVN router {peer} is connected to port {port} of {host.name}, and could not connect "
        f'again; `firewall: {{clients: ["{peer}"]}}` admits its network'
        for peer, port in sorted(affected)
    ]


def _will_be_closed(topology: Topology, connection: Connection) -> bool:
    peer = connection.peer
    if peer is None or any(peer in prefix for prefix in topology.firewall.clients):
        return False
    is_router = any(peer in addresses for addresses in reach.router_ranges(topology))
    return is_router and str(connection.port) not in reach.published_ports(topology)
