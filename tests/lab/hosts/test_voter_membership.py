"""A voter is replaced and then removed, in a cluster in which not all hosts vote."""

import os
import re
from pathlib import Path

import pytest

from tests.lab.conftest import running_lab
from tests.lab.hosts.replacement import fingerprint
from tests.lab.hosts.voting import TOPOLOGY, VOTERS, assert_voters
from tests.life.checker import Checker
from tests.life.workload import running_workload

pytestmark = [pytest.mark.lab, pytest.mark.long]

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


def test_the_cluster_is_built(lab, workload):
    assert lab.bootstrap()["ok"]
    workload.launch("writer", "--target node1")


def test_the_replacement_of_a_witness_votes(lab, workload):
    lab.ok("lab", "renew", lab.topology, "node2")
    lab.ok("replace", lab.topology, "node2", "--yes", "node2", "--host-key", fingerprint(lab, "node2"))
    Checker(workload).check_guests()
    assert_voters(lab, VOTERS)


def test_a_lost_voter_is_removed_and_the_advice_restores_the_margin(lab, workload):
    lab.ok("lab", "power-off", lab.topology, "node2")
    report = lab.report("remove", lab.topology, "node2", "--yes", "node2")
    assert "replace node2 in `voters` with another host, and run bootstrap" in str(report["notes"])
    Path(lab.topology).write_text(re.sub(r"  node2: .*\n", "", TOPOLOGY).replace(VOTERS, REMAINING))
    assert lab.bootstrap()["ok"]
    Checker(workload).check_guests(down=["node2"])
    assert_voters(lab, REMAINING, REMAINING.split(", "))
    assert lab.report("doctor", lab.topology, "--timeout", "60")["margin"]["hosts"] == 1
