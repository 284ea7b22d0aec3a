"""Daemons that neither answer nor go away: every command ends by its deadlines, and says who is silent."""

import re
import time

import pytest

from tests.lab.conftest import Lab
from tests.lab.failing import failing, stopped

pytestmark = [pytest.mark.lab, pytest.mark.long]

LONGEST = 400
"""Seconds for any command: more than twice a gate's deadline, for a machine that does much else."""

MAIN_PROCESS = ("systemctl", "show", "--property=MainPID", "--value", "incus")


@pytest.mark.parametrize(
    ("daemon", "nodes", "gate"),
    [
        ("ceph-mon", ("node2", "node3"), "ceph_mon"),
        ("ovsdb-server", ("node2", "node3"), "ovn"),
        ("incusd", ("node1", "node2"), "incus"),
        ("zebra", ("node2", "node3"), "frr"),
    ],
)
def test_looking_ends_and_names_who_is_silent(cluster: Lab, daemon: str, nodes: tuple[str, ...], gate: str) -> None:
    with stopped(cluster, nodes, daemon):
        verified = cluster.call("verify", cluster.topology, timeout=LONGEST)
        planned = cluster.call("plan", cluster.topology, timeout=LONGEST)
    assert verified.returncode == 4, verified.stdout + verified.stderr
    for node in nodes:
        assert re.search(rf"^.*{gate}.verify on .*{node}", verified.stdout, re.MULTILINE), verified.stdout
    assert planned.returncode in {0, 2, 4}, planned.stdout + planned.stderr
    assert "defect" not in verified.stderr + planned.stderr


def test_bootstrap_without_a_quorum_ends_and_names_the_silent(cluster: Lab) -> None:
    with stopped(cluster, ("node2", "node3"), "ceph-mon"):
        failed = failing(cluster)
    assert "waited 60 s for a quorum of monitors" in failed.said, failed.said
    assert re.search(r"node2: .*timed out.*ceph-mon@node2.* is active", failed.said), failed.said
    assert failed.done("frr", "ovn", "incus"), failed.states


def test_an_incus_that_ends_while_it_waits_for_its_cluster_is_started_again(cluster: Lab) -> None:
    with stopped(cluster, ("node2", "node3"), "incusd"):
        kill_incus(cluster, "node1")
        assert cluster.there("node1", "systemctl", "is-active", "incus").stdout == "activating\n"
        kill_incus(cluster, "node1")


def kill_incus(lab: Lab, node: str) -> None:
    """End Incus' main process, and wait for the next one. The package's unit starts it after ten minutes."""
    before = lab.ssh(node, *MAIN_PROCESS)
    lab.ssh(node, "systemctl", "kill", "--kill-whom=main", "--signal=KILL", "incus")
    deadline = time.monotonic() + 60
    while lab.ssh(node, *MAIN_PROCESS) in {before, "0\n"}:
        assert time.monotonic() < deadline, lab.there(node, "systemctl", "status", "incus").stdout
        time.sleep(0.5)


def test_nothing_is_left_of_all_that(cluster: Lab) -> None:
    assert cluster.ok("verify", cluster.topology, "--wait", "120", timeout=LONGEST)
    assert cluster.bootstrap()["ok"]
    assert cluster.bootstrap()["changed"] == 0
