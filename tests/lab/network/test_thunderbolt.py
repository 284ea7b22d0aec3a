"""Cables like Thunderbolt's: 65520 bytes, and NICs that are only there while the other host is on."""

import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from meshctl.lab.names import host_namespace, lab_namespace
from tests.lab.conftest import ROOT, TRIANGLE, Lab, running_lab
from tests.lab.network.mesh_reports import found, until

pytestmark = [pytest.mark.lab, pytest.mark.long]

MESH = ("--yes", "--only", "nics", "wiring", "system", "links", "frr")
LOST = {"node1": "eth1", "node3": "eth2"}
"""The ends of the cables to node2."""


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    """Three hosts with a mesh and nothing above it."""
    file = tmp_path_factory.mktemp("ring") / "thunderbolt.yaml"
    file.write_text(Path(ROOT, TRIANGLE).read_text().replace("mesh:\n", "mesh:\n  mtu: 65520\n"))
    for lab in running_lab("thunder", topology=str(file)):
        lab.ok("bootstrap", lab.topology, *MESH)
        yield lab


def move(lab: Lab, nic: str, source: str, target: str) -> None:
    """To the kernel of `source` it is gone, with all that was configured on it; to that of `target` it is new."""
    subprocess.run(["ip", "-n", source, "link", "set", nic, "netns", target], check=True)


def test_nics_that_disappear_with_the_other_host_and_return_with_it(lab: Lab) -> None:
    for node, nic in LOST.items():
        move(lab, nic, host_namespace(lab.name, node), lab_namespace(lab.name))
    problems = {one["what"]: one["advice"] for one in found(lab, "links") if one["host"] == "node1"}
    (advice,) = (advice for what, advice in problems.items() if what.startswith("eth1 does not exist"))
    assert "node2 is powered on, because a Thunderbolt NIC exists only then" in advice
    lab.ok("lab", "power-off", lab.topology, "node2")
    lab.ok("lab", "power-on", lab.topology, "node2")
    for node, nic in LOST.items():
        move(lab, nic, lab_namespace(lab.name), host_namespace(lab.name, node))
    for node in LOST:
        until(lab, node, "vtysh -c 'show ip ospf neighbor' | grep -c Full/", "2", seconds=60)
    assert lab.report("bootstrap", lab.topology, *MESH)["changed"] == 0
