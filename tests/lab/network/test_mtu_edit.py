"""An edit of the MTU hardly stalls the guests' writes, although every port resets for seconds when its MTU changes."""

import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.lab import stalls
from tests.lab.conftest import ROOT, THREE_PCS, Lab, running_pcs
from tests.lab.guests import wait_for
from tests.lab.steps import NODES, output_of, process

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.alone, pytest.mark.stages]

LONGEST_STALL = 3.0
TEXT = (ROOT / THREE_PCS).read_text().replace("node2: {", "node2: {renderer: networkd, ")
TEXT = TEXT.replace("\nincus:\n", "\nincus:\n  virtual_machines: false\n")
TEXT += "packages: {extra: [qemu-utils, qemu-block-extra]}\n"  # The lab's stand-in for `rbd map` needs them.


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


def test_a_killed_run_is_continued(lab: Lab) -> None:
    edit(lab, 9000)
    with stalls.writing(lab, NODES):
        with process(lab, "bootstrap", lab.topology, "--yes", "--only", "links"):
            wait_for("the second cable", lambda: "9000" in lab.ssh("node3", "cat /sys/class/net/*/mtu"), 120)
        lab.ok("bootstrap", lab.topology, "--yes")
        stall = stalls.stall_so_far(lab, NODES)
    print(f"killed and continued: the longest stall was {stall:.2f} s")
    assert of_all_ports(lab, "mtu") == [9000] * 6
    assert stall <= LONGEST_STALL


def test_writes_hardly_stall(lab: Lab) -> None:
    edit(lab, 1500)
    plan = output_of(lab.call("plan", lab.topology))
    assert "the cables change one at a time: node1:enp1s0f0 <-> node2:enp1s0f1;" in plan
    before = of_all_ports(lab, "carrier_down_count")
    with stalls.writing(lab, NODES):
        lab.ok("bootstrap", lab.topology, "--yes")
        stall = stalls.stall_so_far(lab, NODES)
    print(f"MTU 1500: the longest stall was {stall:.2f} s")
    assert of_all_ports(lab, "mtu") == [1500] * 6
    assert of_all_ports(lab, "carrier_down_count") == [count + 1 for count in before]
    assert stall <= LONGEST_STALL
