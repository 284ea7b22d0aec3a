"""The hosts of FRR's tests. A file can override `mesh`, and the hosts follow it."""

import pytest

from meshctl.topology import Topology
from tests.fakes.frr_host import FrrHost, apply
from tests.roles.frr.routing_hosts import Hosts, converged_hosts


@pytest.fixture
async def configured(mesh: Topology) -> FrrHost:
    """Return node1 after a first run, without the record of that run's changes."""
    host = FrrHost()
    await apply(mesh, host)
    host.forget()
    return host


@pytest.fixture
def converged(mesh: Topology) -> Hosts:
    return converged_hosts(mesh)
