"""The fixtures that the tests of several roles share."""

import pytest

from tests.clusters import cluster_of
from tests.roles import golden


@pytest.fixture
def mesh():
    return golden.topology("triangle")


@pytest.fixture
def cluster(mesh, hosts):
    """Return the cluster of the hosts that the test's own fixture `hosts` provides."""
    return cluster_of(mesh, hosts)
