"""OSDs before and after an absence."""

from typing import Any

import pytest

from meshctl.contract.cluster import Cluster
from meshctl.errors import RefusedError
from meshctl.roles.ceph_osd import maintenance, membership
from tests.clusters import cluster_of
from tests.fakes.maintenance_host import MaintenanceHost
from tests.roles import golden


class World:
    """One OSD per host, osd.0 on node1; placement groups follow whoever is up."""

    def __init__(self) -> None:
        self.up = {0, 1, 2}
        self.flags: dict[str, list[str]] = {}
        self.ok_to_stop: Any = {"ok_to_stop": True}
        self.commands = {
            "osd tree": {
                "nodes": [{"id": -2 - n, "type": "host", "name": f"node{n + 1}", "children": [n]} for n in range(3)]
            },
            "osd dump": lambda _: {
                "osds": [{"osd": n, "up": int(n in self.up)} for n in range(3)],
                "crush_node_flags": self.flags,
                "pools": [{"pg_num": 2}],
            },
            "osd ok-to-stop": lambda _: self.ok_to_stop,
            "osd set-group": self.set,
            "osd unset-group": self.unset,
            "pg dump": lambda _: {"pg_stats": [self.group("1.0"), self.group("1.1")]},
        }

    def set(self, command: dict[str, Any]) -> dict[str, Any]:
        for name in command["who"]:
            self.flags.setdefault(name, []).extend(command["flags"].split(","))
        return {}

    def unset(self, command: dict[str, Any]) -> dict[str, Any]:
        for name in command["who"]:
            self.flags[name] = [flag for flag in self.flags[name] if flag not in command["flags"].split(",")]
        if "noup" in command["flags"]:
            self.up = {0, 1, 2}  # as soon as they may, the OSDs boot
        return {}

    def group(self, name: str) -> dict[str, Any]:
        state = "active+clean" if len(self.up) == 3 else "active+undersized+degraded"
        return {"pgid": name, "state": state, "acting": sorted(self.up)}

    def stopped(self, unit: str) -> None:
        self.up -= {int(unit.removeprefix("ceph-osd@").removesuffix(".service"))}


@pytest.fixture
def world() -> World:
    return World()


@pytest.fixture
def hosts(world: World) -> list[MaintenanceHost]:
    return [
        MaintenanceHost(
            name=f"node{n + 1}",
            units={f"ceph-osd@{n}.service": "active"},
            ceph=world.commands,
            stopped=world.stopped,
        )
        for n in range(3)
    ]


async def test_both_flags_are_set_under_the_eyes_of_all_others(
    cluster: Cluster, hosts: list[MaintenanceHost], world: World
) -> None:
    node = cluster.topology.nodes[0]
    await maintenance.set_maintenance(node, hosts[0], cluster)
    assert world.flags == {"node1": ["noout", "noup"]}
    assert hosts[0].safeguards == []
    for other in hosts[1:]:
        (watchdog,) = other.safeguards
        assert "meshctl-vigil-noout-node1.service" in watchdog
        assert watchdog.endswith("ceph --connect-timeout 10 osd unset-group noout,noup node1")


async def test_a_single_host_is_restored_and_waits_for_its_own_recovery(hosts, world):
    single = cluster_of(golden.topology("homelab-single"), hosts[:1])
    node, world.flags = single.topology.nodes[0], {"node1": ["noout"]}
    await maintenance.restore(node, hosts[0], single)
    await membership.wait_recovered(node, hosts[0], single)
    assert world.flags == {"node1": []}
    with pytest.raises(RefusedError, match="the only host"):
        await maintenance.drain(node, hosts[0], single)


async def test_osds_stop_once(cluster: Cluster, hosts: list[MaintenanceHost], world: World) -> None:
    node = cluster.topology.nodes[0]
    await maintenance.drain(node, hosts[0], cluster)
    assert hosts[0].ran == ["systemctl stop ceph-osd@0.service"]
    assert world.up == {1, 2}
    await maintenance.drain(node, hosts[0], cluster)
    assert hosts[0].ran == ["systemctl stop ceph-osd@0.service"]


async def test_osds_that_are_missed_do_not_stop(cluster: Cluster, hosts: list[MaintenanceHost], world: World) -> None:
    world.ok_to_stop = "1 PGs would become inactive"
    node = cluster.topology.nodes[0]
    assert await maintenance.blockers(node, cluster) == ["1 PGs would become inactive"]
    with pytest.raises(RefusedError, match="1 PGs would become inactive"):
        await maintenance.drain(node, hosts[0], cluster)
    assert hosts[0].ran == []


async def test_restoring_lets_the_osds_come_back_and_takes_the_other_flag_away_last(
    cluster: Cluster, hosts: list[MaintenanceHost], world: World
) -> None:
    node = cluster.topology.nodes[0]
    world.flags, world.up = {"node1": ["noout", "noup"]}, {1, 2}
    await maintenance.restore(node, hosts[0], cluster)
    assert world.flags == {"node1": []}
    assert hosts[0].ran == []  # its OSD runs: the host has rebooted
    first, last = hosts[1].ran
    assert "noup" in first
    assert "noout" in last
    assert all("meshctl-vigil-noout-node1" in other.safeguards[-1] for other in hosts[1:])


async def test_restoring_what_is_whole_changes_nothing(cluster: Cluster, hosts: list[MaintenanceHost]) -> None:
    await maintenance.restore(cluster.topology.nodes[0], hosts[0], cluster)
    assert [host.ran for host in hosts] == [[], [], []]
