"""A release upgrade goes host by host, begins with who was left in between, and says how to finish by hand."""

from dataclasses import replace

import pytest

from meshctl.engine.discovery import discover
from meshctl.errors import CommandError, UsageError
from meshctl.operations.release import install_action, pending_hosts, runbook, survey, target_release
from meshctl.operations.release_checks import Outlook
from meshctl.operations.versions import UpgradeRefusedError
from tests.clusters import cluster_of
from tests.roles import golden
from tests.unit.operations.newer_packages import PROSPECT_TEXT, READY, STANDING, STANDING_TEXT

TRIANGLE = golden.topology("triangle")
ROLES = [role(TRIANGLE) for role in discover().values()]
TRIXIE = target_release("trixie")
DONE = replace(READY, standing=replace(STANDING, codename="trixie"))
BETWEEN = Outlook(replace(STANDING, codename="trixie", begun=True), READY.sources, None)


@pytest.fixture
def cluster():
    """Hosts of Debian 12 that can be upgraded."""
    found = cluster_of(TRIANGLE)
    for host in found.hosts.values():
        host.on("sh -s -- standing", STANDING_TEXT).on("sh -s -- prospect *", PROSPECT_TEXT)
    return found


def names(**outlooks: Outlook) -> list[str]:
    return [node.name for node in pending_hosts(TRIANGLE.nodes, outlooks, TRIXIE)]


def test_who_was_left_in_between_is_first() -> None:
    assert names(node1=READY, node2=READY, node3=READY) == ["node1", "node2", "node3"]
    assert names(node1=DONE, node2=READY, node3=BETWEEN) == ["node3", "node2"]
    assert names(node1=DONE, node2=DONE, node3=DONE) == []


def test_the_runbook_has_a_step_for_each_host() -> None:
    steps = runbook(ROLES, TRIANGLE.nodes, {"node1": DONE, "node2": READY, "node3": BETWEEN}, TRIXIE)
    assert steps[0].startswith("fetch packages on node3, node2")
    assert [step.partition(":")[0] for step in steps[1:3]] == ["node3", "node2"]
    assert "the remaining packages" in steps[1]
    assert runbook(ROLES, TRIANGLE.nodes, dict.fromkeys(("node1", "node2", "node3"), DONE), TRIXIE) == []


async def test_hosts_are_asked_before_anything_is_changed(cluster) -> None:
    outlooks = await survey(ROLES, cluster, TRIXIE)
    assert {host: one.offer.changes["incus"].new[:5] for host, one in outlooks.items()} == dict.fromkeys(
        cluster.hosts, "6.0.4"
    )
    cluster.hosts["node2"].on("sh -s -- standing", STANDING_TEXT.replace("deb12u10", "deb12u2"))
    with pytest.raises(UpgradeRefusedError, match="node2: its sshd"):
        await survey(ROLES, cluster, TRIXIE)
    cluster.hosts["node2"].on("sh -s -- standing", STANDING_TEXT.replace("bookworm", "bullseye"))
    with pytest.raises(UpgradeRefusedError, match=r"node2 runs .*: only Debian 12 can be upgraded"):
        await survey(ROLES, cluster, TRIXIE)
    assert not any(host.ran for host in cluster.hosts.values())


async def test_what_carries_the_mesh_is_not_masked(cluster) -> None:
    node, host = TRIANGLE.nodes[0], cluster.hosts["node1"].on("sh -s -- ceph-volume -- *")
    await install_action(ROLES, {"node1": READY}, TRIXIE)(node, host, cluster)
    masked = host.ran[0].partition(" -- ceph-volume -- ")[2].split()
    assert {"ceph-osd", "incus", "ovn-central"} <= set(masked)
    assert not {"frr", "openvswitch-switch"} & set(masked)


async def test_a_host_that_fails_comes_with_the_way_to_finish_it_by_hand(cluster) -> None:
    node = TRIANGLE.nodes[1]
    host = cluster.hosts["node2"].on("sh -s -- ceph-volume -- *", status=100, stderr="E: no space left")
    with pytest.raises(CommandError, match="no space left") as caught:
        await install_action(ROLES, {"node2": READY}, TRIXIE)(node, host, cluster)
    assert caught.value.advice.startswith(
        "node2 stays drained, and the other hosts keep serving. On that host, repeat `dpkg --configure -a;"
    )


def test_unknown_releases() -> None:
    with pytest.raises(UsageError, match="hosts can't be upgraded to 'sid'") as caught:
        target_release("sid")
    assert caught.value.advice == "Supported target releases: trixie."
