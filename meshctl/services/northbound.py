"""Connect ovn-nbctl to the northbound database from a host that has no database server."""

from meshctl.services.tls import CA, CERTIFICATE, KEY
from meshctl.topology import Node, Topology, endpoint


def remote_options(topology: Topology, node: Node) -> tuple[str, ...]:
    """Return the ovn-nbctl options that reach the voters. A voter needs none, because it uses its local socket."""
    if node.voter:
        return ()
    servers = ",".join(f"ssl:{endpoint(one.loopback, topology.ovn.northbound_port)}" for one in topology.voters)
    return (f"--db={servers}", f"--private-key={KEY}", f"--certificate={CERTIFICATE}", f"--ca-cert={CA}")
