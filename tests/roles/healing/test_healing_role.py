"""The agent is installed where it can help, and `status` passes on what it says."""

from dataclasses import replace

import pytest

from meshctl.roles.healing.role import UNIT, HealingRole
from meshctl.roles.healing.status import condition
from meshctl.services.onhost import HEALING
from meshctl.topology.settings import Incus
from tests.clusters import cluster_of
from tests.roles import golden


def test_only_clusters_that_survive_a_host_get_it():
    mesh = golden.topology("triangle")
    for without in (mesh.without("node3"), replace(mesh, incus=Incus(healing=False))):
        assert HealingRole(without).render(mesh.nodes[0]) == {}


async def test_it_starts_once_and_again_after_a_run_that_was_killed_before_that():
    cluster = cluster_of(golden.topology("triangle"))
    host = cluster.leader.on("systemctl *").on("sh -c *")
    runs = f"Id={UNIT}\nActiveState=active\nUnitFileState=enabled\n"
    host.on("systemctl restart *", then=lambda: host.on("systemctl show *", runs))
    for unread, restarts in (("", 1), ("", 1), ("a file", 2)):
        await HealingRole(cluster.topology).apply(cluster.topology.nodes[0], host.on("sh -c *", unread), cluster)
        assert host.ran == [f"systemctl --root=/ enable {UNIT}", *[f"systemctl restart {UNIT}"] * restarts]


@pytest.mark.parametrize(
    ("said", "state", "issues", "problems"),
    [
        ("watching", "healthy", [], 0),
        ("", "degraded", [], 1),
        ("returning down: osd.2", "degraded", [], 0),
        ("flapping it was lost 3 times", "degraded", ["flapping-host"], 0),
        ("fenced disks are open", "degraded", ["fenced-host"], 0),
    ],
)
async def test_status_and_gate_agree(said, state, issues, problems):
    cluster = cluster_of(golden.topology("triangle"))
    for name, host in cluster.hosts.items():
        host.on(f"cat {HEALING}", said if name == "node3" else "watching")
    seen = await condition(cluster)
    assert (seen.state, [one.issue for one in seen.findings], len(seen.problems)) == (state, issues, problems)
    assert list(seen.problems) == await HealingRole(cluster.topology).verify(cluster)
