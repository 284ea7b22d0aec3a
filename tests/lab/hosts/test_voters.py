"""Three of four hosts vote. The first host does not vote, and the second is a witness."""

import os
from pathlib import Path

import pytest

from tests.lab.conftest import running_lab
from tests.lab.guests import until
from tests.lab.hosts.voting import TOPOLOGY, VOTERS, assert_voters, gateways, tolerated_losses
from tests.lab.steps import apply, hardware, refused, replace_host
from tests.life.checker import Checker
from tests.life.workload import running_workload

pytestmark = [pytest.mark.lab, pytest.mark.long]


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    path = tmp_path_factory.mktemp("voters") / "voters.yaml"
    path.write_text(TOPOLOGY)
    yield from running_lab(f"vote{os.getpid()}", topology=str(path))


@pytest.fixture(scope="module")
def workload(lab, tmp_path_factory):
    with running_workload(lab, tmp_path_factory.mktemp("workload")) as workload:
        yield workload


def test_only_the_voters_run_the_databases(lab, workload):
    assert lab.bootstrap()["ok"]
    assert_voters(lab, VOTERS)
    assert gateways(lab, "node2") == {"node1", "node3", "node4"}
    workload.launch("writer", "--target node1")
    assert lab.bootstrap()["changed"] == 0
    assert tolerated_losses(lab) == 1


def test_a_non_voter_without_an_uplink_stops_being_the_gateway(lab):
    lab.ssh("node1", "ip link set eth3 down")
    try:
        find = "ovn-nbctl --no-leader-only --bare --columns=priority find HA_Chassis chassis_name=node1"
        until(lab, "node2", f"{find} | grep -x 0", 30)
    finally:
        lab.ssh("node1", "ip link set eth3 up")


@pytest.mark.parametrize("voters", ["node1, node2, node3", VOTERS], ids=["forth", "back"])
def test_the_voters_change(lab, workload, voters):
    assert apply(lab, TOPOLOGY.replace(VOTERS, voters))["ok"]
    Checker(workload).check_guests()
    assert_voters(lab, voters)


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


def test_two_voters_are_refused(lab):
    assert "fewer than three voters" in refused(lab, "remove", "node4", "--yes", "node4")
    Path(lab.topology).write_text(TOPOLOGY.replace(VOTERS, "node2, node3"))
    try:
        assert "cannot stop voting" in refused(lab, "bootstrap", "--yes")
    finally:
        Path(lab.topology).write_text(TOPOLOGY)


def test_a_non_voter_reboots(lab):
    lab.ok("reboot", lab.topology, "--nodes", "node1", "--yes")
    assert_voters(lab, VOTERS)


def test_a_non_voter_is_removed(lab):
    lab.ok("remove", lab.topology, "node1", "--yes", "node1")
    assert_voters(lab, VOTERS)
    assert gateways(lab, "node2") == {"node3", "node4"}
