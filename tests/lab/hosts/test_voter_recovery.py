"""Two servers and a witness get a host that does not vote. One server then recovers, and all four are rebuilt."""

import os
import re
from pathlib import Path

import pytest

from tests.lab.conftest import running_lab
from tests.lab.hosts.recovery import SUM, WRITE, mons, settled
from tests.lab.hosts.voting import TOPOLOGY, VOTERS, assert_voters

pytestmark = [pytest.mark.lab, pytest.mark.long]

LOST = ("node1", "node2", "node4")


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    path = tmp_path_factory.mktemp("voters") / "voters.yaml"
    path.write_text(TOPOLOGY)
    yield from running_lab(f"vrec{os.getpid()}", topology=str(path))


def assert_data(lab):
    assert lab.ssh("node3", f"timeout 120 {SUM}") == lab.ssh("node3", "sha256sum </root/precious")


def test_a_host_that_does_not_vote_is_added(lab):
    Path(lab.topology).write_text(re.sub(r"  node1: .*\n", "", TOPOLOGY))
    assert lab.bootstrap()["ok"]
    Path(lab.topology).write_text(TOPOLOGY)
    lab.ok("add", lab.topology, "node1", "--yes")
    assert_voters(lab, VOTERS)
    assert lab.bootstrap()["changed"] == 0


def test_one_of_two_survivors_recovers_once_the_other_is_off(lab):
    lab.ssh("node3", WRITE)
    for node in ("node2", "node4"):
        lab.ok("lab", "power-off", lab.topology, node)
    recover = ("recover", lab.topology, "--no-backup")
    refused = lab.call(*recover, "--yes", "voters")
    assert (refused.returncode, "exactly one survivor" in refused.stderr) == (6, True), refused.stderr
    lab.ok("lab", "power-off", lab.topology, "node1")
    settled(lab, *recover)
    assert lab.report(*recover, "--yes", "voters")["given_up"] == list(LOST)
    assert mons(lab) == {"node3"}
    assert_data(lab)


def test_new_machines_get_the_votes_of_the_lost_ones(lab):
    for node in LOST:
        lab.ok("lab", "renew", lab.topology, node)
    lab.ok("bootstrap", lab.topology, "--yes", "--accept-new-host-keys", timeout=1200)
    assert_voters(lab, VOTERS)
    assert_data(lab)
    assert lab.report("doctor", lab.topology, "--timeout", "60")["margin"]["hosts"] == 1
