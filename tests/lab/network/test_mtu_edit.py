"""An edit of the MTU hardly stalls the guests' writes, although every port resets for seconds when its MTU changes."""

import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.lab import stalls
from tests.lab.conftest import ROOT, THREE_PCS, Lab, running_pcs
from tests.lab.guests import wait_for
from tests.lab.steps import NODES, output_of, process

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.alone]

LONGEST_STALL = 3.0
TEXT = (ROOT / THREE_PCS).read_text().replace("node2: {", "node2: {renderer: networkd, ")
LINKS = ("--yes", "--only", "links")


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    """A cluster of PCs, of which node2 uses systemd-networkd for the mesh, and the others ifupdown."""
    topology = tmp_path_factory.mktemp("mtu") / "pcs.yaml"
    topology.write_text(TEXT)
    for lab in running_pcs(f"mtu{os.getpid()}", topology=str(topology)):
        lab.ok("bootstrap", lab.topology, "--yes", timeout=1800)
        stalls.create_image(lab)
        yield lab


def edit(lab: Lab, mtu: int) -> None:
    Path(lab.topology).write_text(TEXT.replace("mesh:\n", f"mesh:\n  mtu: {mtu}\n"))


def of_all_ports(lab: Lab, attribute: str) -> list[int]:
    values = (lab.ssh(node, f"cat /sys/class/net/enp1s0f?/{attribute}") for node in NODES)
    return [int(value) for own in values for value in own.split()]


@pytest.mark.parametrize("mtu", [9000, 1500])
def test_writes_hardly_stall(lab: Lab, mtu: int) -> None:
    edit(lab, mtu)
    plan = output_of(lab.call("plan", lab.topology))
    assert "the cables change one at a time: node1:enp1s0f0 <-> node2:enp1s0f1;" in plan
    before = of_all_ports(lab, "carrier_down_count")
    with stalls.writing(lab, NODES):
        lab.ok("bootstrap", lab.topology, "--yes")
        stall = stalls.stall_so_far(lab, NODES)
    print(f"MTU {mtu}: the longest stall was {stall:.2f} s")
    assert of_all_ports(lab, "mtu") == [mtu] * 6
    assert of_all_ports(lab, "carrier_down_count") == [count + 1 for count in before]
    assert stall <= LONGEST_STALL


def test_one_end_of_a_cable_is_not_changed_alone(lab: Lab) -> None:
    edit(lab, 9000)
    done = lab.call("bootstrap", lab.topology, *LINKS, "--node", "node1")
    assert done.returncode == 6, output_of(done)
    assert "must get the new MTU together" in output_of(done)
    assert of_all_ports(lab, "mtu") == [1500] * 6


def test_no_cable_is_reset_while_another_is_dead(lab: Lab) -> None:
    """The dead cable still has its carrier, and its ends still know each other's MAC addresses."""
    edit(lab, 9000)
    ospf = "vtysh -c 'configure terminal' -c 'interface enp1s0f0' -c"
    lab.ssh("node1", f"{ospf} 'ip ospf passive'")
    wait_for("the adjacency to end", lambda: "10.50.15.1 " not in lab.ssh("node2", "vtysh -c 'sh ip ospf nei'"), 30)
    before = of_all_ports(lab, "carrier_down_count")
    assert "carries no traffic now" in output_of(lab.call("plan", lab.topology))
    told = output_of(lab.call("bootstrap", lab.topology, *LINKS))
    lab.ssh("node1", f"{ospf} 'no ip ospf passive'")
    assert "a reset would split the cluster while node1:enp1s0f0 <-> node2:enp1s0f1 carries no traffic" in told
    resets = [now - then for now, then in zip(of_all_ports(lab, "carrier_down_count"), before, strict=True)]
    assert resets == [1, 0, 0, 1, 0, 0]
    edit(lab, 1500)
    lab.ok("bootstrap", lab.topology, *LINKS)


def test_a_killed_run_is_continued(lab: Lab) -> None:
    edit(lab, 9000)
    with stalls.writing(lab, NODES):
        with process(lab, "bootstrap", lab.topology, *LINKS):
            wait_for("the second cable", lambda: "9000" in lab.ssh("node3", "cat /sys/class/net/*/mtu"), 120)
        lab.ok("bootstrap", lab.topology, "--yes")
        stall = stalls.stall_so_far(lab, NODES)
    print(f"killed and continued: the longest stall was {stall:.2f} s")
    assert of_all_ports(lab, "mtu") == [9000] * 6
    assert stall <= LONGEST_STALL


def test_a_cable_that_cannot_carry_the_mtu_gets_its_old_one_back(lab: Lab) -> None:
    edit(lab, 9500)
    drop_large = "add table inet small; add chain inet small in { type filter hook prerouting priority -500; }; "
    drop_large += "add rule inet small in iifname enp1s0f0 meta length > 9000 drop"
    lab.ssh("node1", f"systemd-run -q --on-active=300 nft delete table inet small; nft '{drop_large}'")
    done = lab.call("bootstrap", lab.topology, *LINKS)
    assert done.returncode == 4, output_of(done)
    assert "carries small packets, but none of 9500 bytes" in output_of(done)
    assert of_all_ports(lab, "mtu") == [9000] * 6
