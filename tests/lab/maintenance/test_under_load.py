"""The guests hardly notice a rolling reboot, and busy cores cause no failover. Both tests need an idle machine."""

import os
import subprocess
import sys
import time
from contextlib import ExitStack

import pytest

from tests.lab import stalls
from tests.lab.figures import Figures
from tests.lab.healing.false_alarms import without_reaction
from tests.lab.maintenance.reboots import host_flags, reboot, watchdogs, working
from tests.lab.steps import NODES, boot_id, running_cluster

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.alone]


@pytest.fixture(scope="module")
def lab():
    yield from running_cluster("load")


def test_rolling_reboot_under_load(lab):
    """Three hosts in turn: nothing is lost, nothing fails, and the cluster is as it was before."""
    with working(lab) as load:
        before = {node: boot_id(lab, node) for node in NODES}
        figures = Figures(load, reboot(lab))
        print(figures)
        assert [done["host"] for done in figures.report["rebooted"]] == list(NODES)
        assert figures.report["remaining"] == []
        assert all(boot_id(lab, node) != before[node] for node in NODES)
        assert host_flags(lab) == {}
        assert watchdogs(lab) == []
        assert figures.failed_writes == 0
        assert figures.lost_writes == []
        # A naive reboot stops all writes for 13 to 26 s.
        assert figures.writer_gap < 2, figures
        assert figures.pings_lost < 1, figures
        assert figures.uplink_lost < 1, figures
        assert max(figures.moves) < 6, figures


def test_busy_cores_cause_no_marking_and_no_healing(lab):
    stalls.create_image(lab)
    with stalls.writing(lab, NODES), without_reaction(lab), ExitStack() as stack:
        for _ in range(4 * os.cpu_count()):
            spinner = stack.enter_context(subprocess.Popen([sys.executable, "-c", "while True: pass"]))
            stack.callback(spinner.kill)
        time.sleep(600)  # The load itself is the fault.
