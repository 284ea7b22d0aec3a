"""Find machines outside the cluster that are currently connected to the mesh's services."""

from meshctl.contract.cluster import Cluster
from meshctl.errors import RefusedError
from meshctl.host.base import Host
from meshctl.services.parsing import parse_output
from meshctl.topology import Node, Topology
from meshctl.topology.instance_reach import mesh_prefixes
from meshctl.topology.ports import closed, numbers, served

from .parse import Connection, connections
from .rules import LINK_LOCAL, by_family, providers

SOCKETS = ("ss", "-Htan")


async def refuse_outside_clients(topology: Topology, node: Node, host: Host, cluster: Cluster) -> None:
    """Check that enabling the firewall on a running cluster would not disconnect any outside machine.

    Raises RefusedError if an outside machine is connected to a service that the firewall restricts. Otherwise, a note
    tells the operator about the new restriction.
    """
    found = parse_output(host.name, SOCKETS, connections, (await host.query(SOCKETS)).stdout)
    used = [connection for connection in found if is_restricted(topology, connection)]
    if others := sorted(
        {
            f"{connection.peer} (port {connection.port})"
            for connection in used
            if is_outside_client(topology, node, connection)
        }
    ):
        raise RefusedError(
            node.name,
            f"machines outside the cluster use Ceph, OVN or Incus on the mesh's addresses: {', '.join(others)}",
            advice="The firewall would admit only the cluster's hosts. In the topology, "
            f"`firewall: {{clients: [{others[0].split()[0]}]}}` admits additional machines or networks, and "
            "`firewall: {enabled: false}` admits all machines.",
        )
    if used:
        cluster.note(
            "the firewall will close Ceph, OVN and Incus on the mesh to machines outside the cluster "
            "(see docs/reference/ports.md); list exceptions in `firewall.clients`"
        )


def is_restricted(topology: Topology, one: Connection) -> bool:
    """Return whether the socket belongs to a service that the firewall restricts."""
    prefixes = [prefix for own in by_family(mesh_prefixes(topology)).values() for prefix in own]
    on_mesh = one.address is None or any(one.address in prefix for prefix in prefixes)
    ports = closed(topology, "TCP", "all") + (closed(topology, "TCP", "mesh") if on_mesh else [])
    return _among(one.port, ports) and not _among(one.port, served(topology))


def _among(port: int, ports: list[str]) -> bool:
    return any(port in numbers(some) for some in ports)


def is_outside_client(topology: Topology, node: Node, one: Connection) -> bool:
    """Return whether the firewall would reject the peer of this connection."""
    if one.peer is None or one.peer.is_loopback or one.peer in {one.address, node.management_address}:
        return False
    let_in = [*mesh_prefixes(topology), LINK_LOCAL, *topology.firewall.clients]
    return one.peer not in providers(topology) and not any(one.peer in prefix for prefix in let_in)
