"""The Thunderbolt example: cables without addresses, and instances on the owner's bridge and on a spare NIC."""

import pytest

from tests.lab.guests import wait_for
from tests.lab.in_lan import answers, container_in_lan, example, write
from tests.lab.steps import running_cluster

pytestmark = [pytest.mark.lab, pytest.mark.long]

RING = example("thunderbolt", virtual_machines=False)
RING["incus"]["networks"] |= {
    "spare": {"type": "lan", "nic": "eth5"},
    "direct": {"type": "macvlan"},
}
MESH = ("--yes", "--only", "links", "frr")


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    yield from running_cluster("ring", topology=write(tmp_path_factory.mktemp("ring") / "my.yaml", RING))


def test_a_second_run_changes_nothing(lab):
    assert lab.bootstrap()["changed"] == 0


@pytest.mark.parametrize("network", RING["incus"]["networks"])
def test_a_container_gets_a_lease_and_is_reached(lab, network):
    assert answers(lab, container_in_lan(lab, network, f"-n {network}"))
    lab.ssh("node1", f"incus delete -f {network}")


@pytest.mark.parametrize("protocol", ["openfabric", "ospf", "static"])
def test_both_ip_versions_go_round_a_cut_cable(lab, protocol):
    write(lab.topology, RING | {"routing": {"protocol": protocol}})
    lab.ok("bootstrap", lab.topology, *MESH)
    lab.ok("lab", "cut", lab.topology, "node1", "node2", *([] if protocol == "static" else ["--silent"]))
    pings = "ping -c1 -W1 10.50.22.2 && ping -c1 -W1 fd00:50:22::2"
    wait_for("the detour", lambda: lab.there("node1", pings).returncode == 0, 10)
    lab.ok("lab", "heal", lab.topology, "node1", "node2")
    wait_for("the direct route", lambda: "dev tb1" in lab.ssh("node1", "ip route get 10.50.22.2"), 60)
    assert lab.report("bootstrap", lab.topology, *MESH)["changed"] == 0


def test_destroy_leaves_the_owners_bridge(lab):
    lab.ok("destroy", lab.topology, "--yes", "thunderbolt")
    assert lab.ssh("node1", "ls /sys/class/net/vmbr0/brif").split() == ["eth0"]
    assert "mlan" not in lab.ssh("node1", "ip link")
