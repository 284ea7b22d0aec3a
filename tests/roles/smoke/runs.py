"""Run the smoke role against fake hosts."""

from functools import partial

from meshctl.roles.smoke.role import SmokeRole
from meshctl.topology import Topology
from tests.fakes import incus
from tests.fakes.incus import IncusHost
from tests.roles.incus.running_cluster import verify_role

SUM = "c0ffee  -\n"
OK = "mtu 1442\nok 10.158.0.2\nok 10.158.0.3\nok 10.158.0.4\nok 203.0.113.1\nend\n"


def running(node: str, address: str) -> object:
    entry = {"family": "inet", "scope": "global", "address": address}
    return {"name": f"smoke-{node}", "state": {"network": {"eth0": {"addresses": [entry]}}}}


async def apply(
    topology: Topology, hosts: dict[str, IncusHost], changed: tuple[str, ...] = (), notes: list[str] | None = None
) -> None:
    cluster = incus.cluster(topology, hosts, [] if notes is None else notes, lambda: frozenset(changed))
    await SmokeRole(topology).apply(topology.nodes[0], cluster.leader, cluster)


verify = partial(verify_role, SmokeRole)
