"""The cluster that the cells of one file share."""

import time
from dataclasses import dataclass

import pytest

from tests.faults import disks, steps
from tests.faults.table import CELLS
from tests.lab.conftest import ROOT
from tests.life.cluster import Memory
from tests.life.life import Life


@dataclass(frozen=True)
class Table(Life):
    def _create_memory(self):
        """Let `lab up` see `monitoring`, so that the hosts can install its packages later."""
        memory = super()._create_memory()
        Memory(memory.topology | steps.SERVICES).write_topology(self.lab)
        return memory


@pytest.fixture(scope="module")
def cluster(request):
    name = "faults-" + request.path.stem.removeprefix("test_").replace("_", "-")
    table = Table(name, ROOT / "build" / name, "triangle", 0, [], all_features=False)
    with table.booted() as cluster:
        cluster.memory.write_topology(table.lab)
        cluster.build()
        cluster.check()
        failures_before = request.session.testsfailed
        yield cluster
        if request.session.testsfailed > failures_before:
            table.save_journals()


@pytest.fixture
def check_cell(cluster, request):
    """Yield a function that injects a fault on the host of the guest `web`. Repair the cluster if the cell fails."""

    def check_cell(name):
        cluster.say(name)
        disks.forget_bypasses(cluster)
        since = time.time()
        CELLS[name](cluster, cluster.locations()["web"])
        steps.wait_until_healthy(cluster)
        cluster.checker.check_guests(may_restart=cluster.may_restart)
        cluster.may_restart = set()
        cluster.say(f"  the longest pause was {steps.describe_pause(cluster, cluster.guests, since)}")

    failures_before = request.session.testsfailed
    yield check_cell
    if request.session.testsfailed > failures_before:
        cluster.lab.ssh(cluster.hosts[0], "ceph osd rm-noup $(ceph osd ls)")
        cluster.apply_topology()
        cluster.checker.check_guests(may_restart=set(cluster.guests))
