"""The state of healthy OVN databases, as the gate sees it."""

from meshctl.roles.ovn.checks import DaemonState
from meshctl.roles.ovn.databases import databases
from meshctl.roles.ovn.parse import ClusterStatus
from meshctl.topology import Topology
from tests.roles import golden

MESH = golden.topology("triangle")


def healthy(mesh: Topology = MESH) -> dict[str, DaemonState]:
    first = mesh.nodes[0].name
    looks = {}
    for node in mesh.nodes:
        servers = {
            db.letter: ClusterStatus(
                f"cluster-{db.letter}",
                "cluster member",
                "leader" if node.name == first else "follower",
                "self" if node.name == first else "1cae",
                frozenset(db.raft(other) for other in mesh.nodes),
            )
            for db in databases(mesh)
        }
        looks[node.name] = DaemonState(
            servers, "active" if node.name == first else "standby", "connected", forwarder=True
        )
    return looks
