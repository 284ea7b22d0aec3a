"""An instance with a soft mount of a share makes the cluster degraded."""

from meshctl.contract.condition import State
from meshctl.roles.shares.status import condition
from meshctl.topology import load
from tests.clusters import cluster_of
from tests.roles.golden import TOPOLOGIES


async def test_a_soft_mount_is_a_fault_whose_advice_restarts_the_instance():
    cluster = cluster_of(load(TOPOLOGIES / "home.yaml"))
    for host in cluster.hosts.values():
        host.on("sh -c *").on("sh -s")
    assert await condition(cluster) is None

    cluster.hosts["node2"].on("sh -s", "shop_web 172.31.0.5:/volume1/films\n")
    found = await condition(cluster)
    (finding,) = found.findings
    assert (found.state, finding.issue, finding.host) == (State.DEGRADED, "share-mounted-soft", "node2")
    assert "`incus restart web --project shop`" in finding.fix
