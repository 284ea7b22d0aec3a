"""What of a mesh falls apart, and that nobody waits for networkx to hear that a full one doesn't."""

import subprocess
import sys
from pathlib import Path

import pytest

from meshctl.topology import load
from meshctl.topology.connectivity import parts, weak_points
from tests.unit.topology.lint_cases import TOPOLOGIES, TRIANGLE


@pytest.mark.parametrize("name", ["triangle", "five", "ring", "dual"])
def test_these_examples_survive_any_single_loss(name: str) -> None:
    topology = load(TOPOLOGIES / f"{name}.yaml")
    assert weak_points(topology) == (set(), set())
    for node in topology.nodes:
        assert len(parts(topology, without_nodes={node.name})) == 1
    assert parts(topology) == [{node.name for node in topology.nodes}]


def test_a_chain_breaks_at_its_middle_and_at_each_cable(tmp_path: Path) -> None:
    (tmp_path / "chain.yaml").write_text(TRIANGLE.replace("  - node3:eth1 <-> node1:eth2\n", ""))
    chain = load(tmp_path / "chain.yaml")
    assert weak_points(chain) == ({"node2"}, {0, 1})
    assert parts(chain, without_cables={0}) == [{"node2", "node3"}, {"node1"}]


def test_a_triangle_is_checked_without_networkx() -> None:
    code = "import sys; from meshctl.topology import *; load(sys.argv[1]); warnings(sys.argv[1]); print(*sys.modules)"
    argv = [sys.executable, "-c", code, str(TOPOLOGIES / "triangle.yaml")]
    modules = subprocess.run(argv, capture_output=True, text=True, check=True).stdout.split()
    assert "pydantic" in modules
    assert "networkx" not in modules
