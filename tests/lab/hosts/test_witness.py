"""Two hosts and a witness pass the drill and lose power in turn, and the witness then becomes a full host."""

import json
import os
from collections import Counter
from pathlib import Path

import pytest

from tests.lab.bootstrap.settling import wait_until_healthy
from tests.lab.conftest import ROOT, running_lab
from tests.lab.guests import runs, wait_for
from tests.lab.hosts.voting import gateways, tolerated_losses
from tests.lab.network.outside_network import outside
from tests.lab.steps import NODES, apply, ceph, refused, without_power
from tests.life.checker import Checker
from tests.life.workload import running_workload

pytestmark = [pytest.mark.lab, pytest.mark.long]

# The additional pool has the two copies that hosts with one disk each would get.
WITNESSED = (ROOT / "topologies/witness.yaml").read_text() + (
    "ceph: {pools: {incus: {bulk: false}, two: {replicas: 2, bulk: false}}}\n"
    "incus: {virtual_machines: false, storage: {two: {ceph: two}}}\n"
)
FULL = WITNESSED.replace("witness: true", "disks: [/dev/sdb]")


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    path = tmp_path_factory.mktemp("witness") / "witness.yaml"
    path.write_text(FULL)  # The third machine needs a disk and an uplink for the last test.
    for lab in running_lab(f"wit{os.getpid()}", topology=str(path)):
        path.write_text(WITNESSED)
        yield lab


@pytest.fixture(scope="module")
def workload(lab, tmp_path_factory):
    with running_workload(lab, tmp_path_factory.mktemp("workload")) as workload:
        yield workload


def copies_per_host(lab, pool):
    """Return the distinct distributions of the pool's placement groups over the hosts."""
    homes = {osd: one["name"] for one in ceph(lab, "osd tree")["nodes"] for osd in one.get("children", ())}
    groups = ceph(lab, f"pg ls-by-pool {pool}")["pg_stats"]
    return {tuple(Counter(homes[osd] for osd in group["acting"]).values()) for group in groups}


def gateway_is_on_a_server(lab, *, without):
    """Return whether the overlay's router answers on the uplink, which it does only through a working gateway."""
    asked = "node1" if without == "node2" else "node2"
    address = lab.ssh(asked, "incus network get overlay volatile.network.ipv4.address").strip()
    return outside(lab, "ping", "-c1", "-W1", address).returncode == 0


def test_the_witness_only_votes(lab):
    lab.ssh("node3", "! ip link show eth3 || ip link set eth3 down name unused")
    assert lab.bootstrap()["ok"]
    assert len(ceph(lab, "quorum_status")["quorum_names"]) == 3
    assert lab.there("node3", "pgrep 'ceph-mgr|ceph-osd'").stdout == ""
    assert gateways(lab) == {"node1", "node2"}
    assert (copies_per_host(lab, "incus"), copies_per_host(lab, "two")) == ({(2, 2)}, {(1, 1)})
    assert lab.bootstrap()["changed"] == 0
    assert tolerated_losses(lab) == 1


def test_the_drill_loses_no_write_and_leaves_the_owner_s_instance_at_home(lab, tmp_path):
    lab.ssh("node1", "incus create -q --empty mine --target node2 </dev/null")
    options = ("--host-loss", "--yes", f"--html={tmp_path / 'report.html'}", "--output=json")
    losses = json.loads(lab.ok("certify", lab.topology, *options, timeout=2400))["host_losses"]
    print(losses)
    assert [(one["node"], one["lost"], one["failed"]) for one in losses] == [(node, 0, "") for node in NODES]
    assert all(one["acknowledged"] and one["stall"] for one in losses)
    assert [one["node"] for one in losses if one["restart"]] == ["node1", "node2"]
    marked = lab.ssh("node1", "ceph config-key ls")
    assert [node for node in NODES if f'"meshctl/failover/{node}"' in marked] == ["node1", "node2"]
    assert lab.ssh("node1", "incus list --all-projects -f csv -c nL").split() == ["mine,node2"]
    lab.ssh("node1", "incus delete mine")
    wait_until_healthy(lab, 300)


def test_the_witness_takes_no_instances(lab, workload):
    workload.launch("four", "--target node1 -s remote")
    workload.launch("two", "--target node2 -s two")
    lab.ssh("node3", "incus create -q --empty idle")
    assert lab.ssh("node3", "incus list -f csv -c L idle").strip() in {"node1", "node2"}
    for command in ("create --empty refused", "move idle"):
        assert "node3 runs no instances" in lab.there("node1", f"incus {command} --target node3").stderr
    lab.ssh("node1", "incus delete idle")


@pytest.mark.parametrize("node", ["node2", "node1", "node3"])
def test_writes_continue_without(lab, workload, node):
    checker = Checker(workload)
    checker.check_guests()
    lost = [name for name in workload.guests if runs(lab, node, name)]
    with without_power(lab, node):
        checker.check_guests(may_restart=lost, down=[node])
        wait_for("a server to be the gateway", lambda: gateway_is_on_a_server(lab, without=node), 90)
    wait_until_healthy(lab, 400)
    assert gateways(lab) == {"node1", "node2"}


def test_the_witness_becomes_a_full_host(lab, workload):
    assert apply(lab, FULL)["ok"]
    assert copies_per_host(lab, "incus") == {(1, 1, 1)}
    assert gateways(lab) == {"node1", "node2", "node3"}
    workload.launch("third", "--target node3")
    Checker(workload).check_guests()
    assert lab.bootstrap()["changed"] == 0


def test_a_host_with_data_does_not_become_a_witness(lab):
    Path(lab.topology).write_text(WITNESSED)
    reasons = refused(lab, "bootstrap", "--yes")
    assert "still has OSDs" in reasons
    assert "still has third" in reasons
