"""The daemons of healthy Incus members."""

from meshctl.roles.incus.parse import Server
from meshctl.roles.incus.status import Daemon

NAMES = ("node1", "node2", "node3")
RAFT = {f"10.50.1.{n}:8443": "0" for n in (1, 2, 3)}
DAEMONS = {name: Daemon(Server(name, True, "f", {}, "6.0.4"), RAFT) for name in NAMES}
