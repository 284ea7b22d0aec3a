"""The hosts before the links role has run."""

import pytest

from meshctl.topology import Topology
from tests.roles.links.kernels import Kernel, fresh


@pytest.fixture
def kernels(mesh: Topology) -> dict[str, Kernel]:
    return {node.name: fresh(node) for node in mesh.nodes}
