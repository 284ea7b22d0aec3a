"""Three of four hosts vote. The first host does not vote, and the second is a witness.

Hosts of each kind leave, join, fail and are replaced, and one server recovers alone.
"""

import os
import re
from pathlib import Path

import pytest

from tests.lab.conftest import running_lab
from tests.lab.guests import until
from tests.lab.hosts.recovery import SUM, WRITE, mons, settled
from tests.lab.hosts.voting import TOPOLOGY, VOTERS, assert_voters, gateways, tolerated_losses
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
    yield from running_lab(f"vote{os.getpid()}", topology=str(path))


@pytest.fixture(scope="module")
def workload(lab, tmp_path_factory):
    with running_workload(lab, tmp_path_factory.mktemp("workload")) as workload:
        workload.launch("writer", "--target node1")
        yield workload


def test_only_the_voters_run_the_databases(lab):
    assert lab.bootstrap()["ok"]
    assert_voters(lab, VOTERS)
    assert gateways(lab, "node2") == {"node1", "node3", "node4"}
    assert lab.bootstrap()["changed"] == 0
    assert tolerated_losses(lab) == 1


def test_a_non_voter_without_an_uplink_stops_being_the_gateway(lab):
    lab.ssh("node1", "ip link set eth3 down")
    try:
        find = "ovn-nbctl --no-leader-only --bare --columns=priority find HA_Chassis chassis_name=node1"
        until(lab, "node2", f"{find} | grep -x 0", 30)
    finally:
        lab.ssh("node1", "ip link set eth3 up")


def test_two_voters_are_refused(lab):
    Path(lab.topology).write_text(TOPOLOGY.replace(VOTERS, "node2, node3"))
    try:
        assert "cannot stop voting" in refused(lab, "bootstrap", "--yes")
    finally:
        Path(lab.topology).write_text(TOPOLOGY)


def test_a_non_voter_is_removed(lab):
    lab.ok("remove", lab.topology, "node1", "--yes", "node1")
    assert_voters(lab, VOTERS)
    assert gateways(lab, "node2") == {"node3", "node4"}


def test_a_non_voter_is_added(lab):
    assert apply(lab, re.sub(r"  node1: .*\n", "", TOPOLOGY))["ok"]
    Path(lab.topology).write_text(TOPOLOGY)
    lab.ok("add", lab.topology, "node1", "--yes")
    assert_voters(lab, VOTERS)
    assert lab.bootstrap()["changed"] == 0


def assert_data(lab):
    assert lab.ssh("node3", f"timeout 120 {SUM}") == lab.ssh("node3", "sha256sum </root/precious")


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


@pytest.mark.parametrize("voters", ["node1, node2, node3", VOTERS], ids=["forth", "back"])
def test_the_voters_change(lab, workload, voters):
    assert apply(lab, TOPOLOGY.replace(VOTERS, voters))["ok"]
    Checker(workload).check_guests()
    assert_voters(lab, voters)


def test_the_replacement_of_a_witness_votes(lab, workload):
    replace_host(lab, "node2")
    Checker(workload).check_guests()
    assert_voters(lab, VOTERS)


def test_a_lost_non_voter_is_healed_and_replaced(lab, workload):
    hardware(lab, "power-off", "node1")
    Checker(workload).check_guests(may_restart=["writer"], down=["node1"])
    assert lab.ssh("node3", "incus list -f csv -c L writer").strip() == "node3"
    assert replace_host(lab, "node1")["forgotten"]["ovn"] == ["chassis node1 of OVN"]
    assert_voters(lab, VOTERS)


def test_a_backup_is_complete(lab, tmp_path):
    (tmp_path / "passphrase").touch(mode=0o600)
    (tmp_path / "passphrase").write_text("a passphrase for this test")
    options = ("--mon-store", "--passphrase-file", str(tmp_path / "passphrase"), "--out", str(tmp_path))
    assert lab.report("backup", lab.topology, "--no-volumes", *options)["complete"]


def test_a_non_voter_reboots(lab):
    lab.ok("reboot", lab.topology, "--nodes", "node1", "--yes")
    assert_voters(lab, VOTERS)


def test_a_lost_voter_is_removed_and_the_advice_restores_the_margin(lab, workload):
    Checker(workload).check_guests(may_restart=["writer"])  # The reboot may have brought it back to node1.
    hardware(lab, "power-off", "node2")
    report = lab.report("remove", lab.topology, "node2", "--yes", "node2")
    assert "replace node2 in `voters` with another host, and run bootstrap" in str(report["notes"])
    assert apply(lab, re.sub(r"  node2: .*\n", "", TOPOLOGY).replace(VOTERS, REMAINING))["ok"]
    Checker(workload).check_guests(down=["node2"])
    assert_voters(lab, REMAINING, REMAINING.split(", "))
    assert tolerated_losses(lab) == 1
