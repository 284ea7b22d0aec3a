"""Two servers and a witness get a host that does not vote. One server then recovers, and all four are rebuilt.

Finally, a voter is replaced and then removed.
"""

import os
import re
from pathlib import Path

import pytest

from tests.lab.conftest import running_lab
from tests.lab.hosts.recovery import SUM, WRITE, mons, settled
from tests.lab.hosts.voting import TOPOLOGY, VOTERS, assert_voters, tolerated_losses
from tests.lab.steps import apply, hardware, refused, replace_host
from tests.life.checker import Checker
from tests.life.workload import running_workload

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.stages]

LOST = ("node1", "node2", "node4")
REMAINING = "node1, node3, node4"


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    path = tmp_path_factory.mktemp("voters") / "voters.yaml"
    path.write_text(TOPOLOGY)
    yield from running_lab(f"vmem{os.getpid()}", topology=str(path))


@pytest.fixture(scope="module")
def workload(lab, tmp_path_factory):
    with running_workload(lab, tmp_path_factory.mktemp("workload")) as workload:
        yield workload


def assert_data(lab):
    assert lab.ssh("node3", f"timeout 120 {SUM}") == lab.ssh("node3", "sha256sum </root/precious")


def test_a_host_that_does_not_vote_is_added(lab):
    assert apply(lab, re.sub(r"  node1: .*\n", "", TOPOLOGY))["ok"]
    Path(lab.topology).write_text(TOPOLOGY)
    lab.ok("add", lab.topology, "node1", "--yes")
    assert_voters(lab, VOTERS)
    assert lab.bootstrap()["changed"] == 0


def test_one_of_two_survivors_recovers_once_the_other_is_off(lab):
    lab.ssh("node3", WRITE)
    for node in ("node2", "node4"):
        hardware(lab, "power-off", node)
    recover = ("recover", lab.topology, "--no-backup")
    assert "a recovery needs exactly one survivor" in refused(lab, "recover", "--no-backup", "--yes", "voters")
    hardware(lab, "power-off", "node1")
    settled(lab, *recover)
    assert lab.report(*recover, "--yes", "voters")["given_up"] == list(LOST)
    assert mons(lab) == {"node3"}
    assert_data(lab)


def test_new_machines_get_the_votes_of_the_lost_ones(lab):
    for node in LOST:
        hardware(lab, "renew", node)
    lab.ok("bootstrap", lab.topology, "--yes", "--accept-new-host-keys", timeout=1200)
    assert_voters(lab, VOTERS)
    assert_data(lab)
    assert tolerated_losses(lab) == 1


def test_the_replacement_of_a_witness_votes(lab, workload):
    workload.launch("writer", "--target node1")
    replace_host(lab, "node2")
    Checker(workload).check_guests()
    assert_voters(lab, VOTERS)


def test_a_lost_voter_is_removed_and_the_advice_restores_the_margin(lab, workload):
    hardware(lab, "power-off", "node2")
    report = lab.report("remove", lab.topology, "node2", "--yes", "node2")
    assert "replace node2 in `voters` with another host, and run bootstrap" in str(report["notes"])
    assert apply(lab, re.sub(r"  node2: .*\n", "", TOPOLOGY).replace(VOTERS, REMAINING))["ok"]
    Checker(workload).check_guests(down=["node2"])
    assert_voters(lab, REMAINING, REMAINING.split(", "))
    assert tolerated_losses(lab) == 1
