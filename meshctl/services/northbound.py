"""Connect ovn-nbctl and ovn-sbctl to their databases from a host that has no database server."""

from meshctl.services.tls import CA, CERTIFICATE, KEY
from meshctl.topology import Node, Topology, endpoint


def remote_options(topology: Topology, node: Node, *, southbound: bool = False) -> tuple[str, ...]:
    """Return the options that reach the voters. A voter needs none, because it uses its local socket."""
    if node.voter:
        return ()
    port = topology.ovn.southbound_port if southbound else topology.ovn.northbound_port
    servers = ",".join(f"ssl:{endpoint(one.loopback, port)}" for one in topology.voters)
    return (f"--db={servers}", f"--private-key={KEY}", f"--certificate={CERTIFICATE}", f"--ca-cert={CA}")
