"""The agent is installed where it can help, and `status` passes on what it says."""

import json
from dataclasses import replace

import pytest

from meshctl.agent.healing.states import ALIVE, FILE, LOCKED
from meshctl.errors import RefusedError
from meshctl.host.base import text
from meshctl.roles.agent.role import UNIT as STRAYS
from meshctl.roles.agent.role import AgentRole
from meshctl.roles.healing import returning
from meshctl.roles.healing.role import UNIT, HealingRole
from meshctl.roles.healing.status import condition
from meshctl.services.ceph import ASK
from meshctl.services.systemd.resident import unit_file
from meshctl.topology.incus_section import Incus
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
        assert host.ran == [f"systemctl enable {UNIT}", *[f"systemctl restart {UNIT}"] * restarts]


@pytest.mark.parametrize(
    ("said", "state", "issues", "problems"),
    [
        ("watching", "healthy", [], 0),
        ("", "degraded", [], 1),
        ("returning down: osd.2", "degraded", [], 0),
        ("flapping the host was lost 3 times", "degraded", ["flapping-host"], 0),
        ("fenced disks are open", "degraded", ["fenced-host"], 0),
    ],
)
async def test_status_and_gate_agree(said, state, issues, problems):
    cluster = cluster_of(golden.topology("triangle"))
    for name, host in cluster.hosts.items():
        host.on(f"find {ALIVE} *", "").on(f"cat {FILE}", said if name == "node3" else "watching")
    seen = await condition(cluster)
    assert (seen.state, [one.issue for one in seen.findings], len(seen.problems)) == (state, issues, problems)
    assert list(seen.problems) == await HealingRole(cluster.topology).verify(cluster)


@pytest.mark.parametrize(
    ("said", "out", "at_boot", "waits"),
    [
        ("", True, "enabled", True),
        ("fenced disks are open", True, "enabled", True),
        ("returning down: osd.2", True, "enabled", True),
        ("starting", False, "enabled", False),  # evacuated by an operator, or not at all
        ("", True, "", False),  # a new machine in its place
        ("flapping the host was lost 3 times", True, "enabled", False),
        (f"returning {LOCKED}", True, "enabled", False),
    ],
)
async def test_a_run_waits_for_a_host_that_returns_by_itself(monkeypatch, said, out, at_boot, waits):
    monkeypatch.setattr(returning, "SECONDS", 0)  # and goes on when it doesn't
    notes = []
    cluster = replace(cluster_of(golden.topology("triangle")), note=notes.append)
    record = [{"status": 0, "output": json.dumps({"out": out}), "error": ""}]
    for host in cluster.hosts.values():
        host.on(f"find {ALIVE} *", "").on(f"cat {FILE}", "watching").on(
            f"{ASK} *meshctl/healing/node3*", json.dumps(record)
        )
    lost = cluster.hosts["node3"].on(f"cat {FILE}", said)
    lost.on("systemctl show *", f"Id={UNIT}\nActiveState=active\nUnitFileState={at_boot}\n")
    await HealingRole(cluster.topology).foresee(cluster)
    assert [note.partition("node3")[0] for note in notes] == ["", "continuing although "] * waits


async def test_an_old_state_is_not_believed():
    cluster = cluster_of(golden.topology("triangle"))
    for name, host in cluster.hosts.items():
        host.on(f"find {ALIVE} *", ALIVE if name == "node1" else "").on(f"cat {FILE}", "watching")
    seen = await condition(cluster)
    assert (seen.state, [one.host for one in seen.problems]) == ("degraded", ["node1"])
    assert "its last state (watching) is out of date" in seen.problems[0].seen


async def running_agents(*without_lease):
    """Return a cluster on which the agents run. The named hosts have the unit of release 0.3.0."""
    cluster = cluster_of(golden.topology("triangle"))
    for node in cluster.topology.nodes:
        host = cluster.host(node).on("systemctl *").on("sh -c *")
        for unit in (UNIT, STRAYS):
            host.on(f"systemctl show *{unit}*", f"Id={unit}\nActiveState=active\nUnitFileState=enabled\n")
        old = {unit_file(UNIT): text("[Service]\nExecStart=/usr/bin/python3 -BS agent.pyz heal\nRestart=always\n")}
        await host.put(old if node.name in without_lease else HealingRole(cluster.topology).render(node))
    return cluster


async def test_only_an_agent_without_the_lease_is_stopped_before_any_new_one_starts():
    cluster = await running_agents("node2")
    for node in cluster.topology.nodes:
        await AgentRole(cluster.topology).apply(node, cluster.host(node), cluster)
    ran = {name: [command for command in host.ran if UNIT in command] for name, host in cluster.hosts.items()}
    assert ran == {"node1": [], "node2": [f"systemctl stop -- {UNIT}", f"systemctl disable -- {UNIT}"], "node3": []}
    assert AgentRole.name in HealingRole.needs


async def test_a_run_must_not_leave_out_a_host_whose_agent_lacks_the_lease():
    cluster = await running_agents("node1", "node2")
    role, first = HealingRole(cluster.topology), cluster.topology.nodes[0]
    role.selected_nodes = frozenset({"node1", "node3"})
    with pytest.raises(RefusedError, match=r"node2.*cannot work beside the new one"):
        await role.apply(first, cluster.leader, cluster)
    assert cluster.leader.ran == []

    role.selected_nodes = frozenset({"node1", "node2"})
    await role.apply(first, cluster.leader, cluster)
    assert f"systemctl restart {UNIT}" in cluster.leader.ran
