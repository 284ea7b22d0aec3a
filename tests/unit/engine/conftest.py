from pathlib import Path

import pytest

from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Rollout
from meshctl.host.fake import FakeHost
from meshctl.topology import Topology
from tests.clusters import cluster_of
from tests.roles import golden
from tests.unit.engine.toys import Diary, MakeRole, ToyRole


@pytest.fixture
def diary() -> Diary:
    return Diary()


@pytest.fixture
def make_role(diary: Diary) -> MakeRole:
    def make(name: str, *needs: str, rollout: Rollout = Rollout.PARALLEL) -> type[ToyRole]:
        body = {"name": name, "needs": frozenset(needs), "rollout": rollout, "diary": diary}
        return type(f"Toy_{name}", (ToyRole,), body)

    return make


@pytest.fixture
def topology() -> Topology:
    return golden.topology("triangle")


@pytest.fixture
def cluster(topology: Topology, tmp_path: Path) -> Cluster:
    hosts = {node.name: FakeHost(node.name).on("touch *") for node in topology.nodes}
    return cluster_of(topology, hosts, tmp_path / "state")
