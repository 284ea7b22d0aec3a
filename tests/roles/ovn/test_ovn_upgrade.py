"""OVN's daemons restart: controllers without losing a flow, servers one after the other, then the schemas."""

import pytest

from meshctl.contract.cluster import Cluster
from meshctl.roles.ovn import upgrade
from meshctl.roles.ovn.databases import CONTROLLER, NORTHD, databases
from tests.clusters import cluster_of
from tests.fakes.maintenance_host import MaintenanceHost
from tests.roles import golden

TRIANGLE = golden.topology("triangle")
NODE1 = TRIANGLE.nodes[0]
NB, SB = databases(TRIANGLE)
EXIT = "ovn-appctl -T 10 -t ovn-controller exit --restart"
SERVERS = "Servers:\n    55a1 (55a1 at ssl:10.50.1.1:6643)\n"
MEMBER = "Status: cluster member\nRole: {role}\nLeader: {leader}\n" + SERVERS


@pytest.fixture
def hosts() -> list[MaintenanceHost]:
    """node1 leads the southbound database until its server stops."""
    units = dict.fromkeys((CONTROLLER, NORTHD, NB.unit, SB.unit), "active")
    hosts = [MaintenanceHost(name=node.name, units=dict(units)) for node in TRIANGLE.nodes]

    def lead(leader: str) -> None:
        for host in hosts:
            own = (
                {"role": "leader", "leader": "self"} if host.name == leader else {"role": "follower", "leader": leader}
            )
            host.on("ovs-appctl -t *sb_db.ctl *", MEMBER.format(**own))

    for host in hosts:
        host.on("ovs-appctl -t *nb_db.ctl *", MEMBER.format(role="follower", leader="node3"))
        host.on("systemctl restart *")
    lead("node1")
    hosts[0].stopped = lambda unit: lead("node2") if unit == SB.unit else None
    return hosts


@pytest.fixture
def cluster(hosts: list[MaintenanceHost]) -> Cluster:
    return cluster_of(TRIANGLE, hosts)


async def test_a_controller_leaves_its_flows(hosts: list[MaintenanceHost], cluster: Cluster) -> None:
    hosts[0].on(EXIT, then=lambda: hosts[0].units.update({CONTROLLER: "inactive"}))
    await upgrade.restart_controller(NODE1, hosts[0], cluster)
    assert hosts[0].ran == [EXIT, f"systemctl start {CONTROLLER}"]


async def test_a_server_is_a_member_again_before_the_next_stops(hosts: list[MaintenanceHost], cluster: Cluster) -> None:
    await upgrade.restart_servers(NODE1, hosts[0], cluster)
    servers = [f"systemctl {verb} {database.unit}" for database in (NB, SB) for verb in ("stop", "start")]
    assert hosts[0].ran == servers


async def test_the_schemas_are_converted_before_a_new_northd_starts(hosts, cluster):
    hosts[0].on("ovsdb-client * needs-conversion *", "yes\n").on("ovsdb-client * convert *")
    await upgrade.restart_northd(NODE1, hosts[0], cluster)
    *conversions, last = hosts[0].ran
    assert [line.split()[-1] for line in conversions] == [NB.schema_file, SB.schema_file]
    assert last == f"systemctl restart {NORTHD}"


async def test_only_an_older_schema_is_converted(hosts: list[MaintenanceHost], cluster: Cluster) -> None:
    hosts[0].on("ovsdb-client * needs-conversion *", "no\n").on(
        f"ovsdb-client * needs-conversion *{SB.schema_file}", "yes\n"
    )
    hosts[0].on("ovsdb-client * convert *")
    await upgrade.finalize(cluster)
    (ran,) = hosts[0].ran
    assert ran.endswith(f"convert {SB.clients(TRIANGLE)} {SB.schema_file}")


async def test_new_northds_wait_until_no_old_server_is_left(hosts: list[MaintenanceHost], cluster: Cluster) -> None:
    """One that isn't the last is masked; when the last is drained, the schemas are converted, and all northds start."""
    for host in hosts:
        host.on("systemctl *mask *").on("ovsdb-client * needs-conversion *", "yes\n").on("ovsdb-client * convert *")
    await upgrade.defer_northd(NODE1, False, cluster)
    assert hosts[0].ran == [f"systemctl stop {NORTHD}", f"systemctl mask {NORTHD}"]
    hosts[0].ran.clear()
    hosts[0].units[NORTHD] = "masked"
    await upgrade.defer_northd(TRIANGLE.nodes[2], True, cluster)
    assert [line.split()[0] for line in hosts[0].ran] == ["ovsdb-client", "ovsdb-client", "systemctl", "systemctl"]
    assert hosts[0].ran[2:] == [f"systemctl unmask {NORTHD}", f"systemctl start {NORTHD}"]
    assert (hosts[1].ran, hosts[2].ran) == ([], [])
