"""The state of healthy OVN hosts, as `status` sees it."""

from meshctl.roles.ovn.status import Chassis, HostStatus
from tests.roles.ovn.healthy_databases import healthy as daemons

NAMES = ("node1", "node2", "node3")
ROWS = tuple(Chassis(name, name, frozenset({f"10.50.1.{n}"}), name == "node1") for n, name in enumerate(NAMES, 1))


def healthy() -> dict[str, HostStatus]:
    return {name: HostStatus(look, {"ovn-encap-ip": f"10.50.1.{name[-1]}"}, ROWS) for name, look in daemons().items()}
