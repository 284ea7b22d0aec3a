"""A reboot of one idle host; test_under_load.py, which takes long, has all three in turn, under load."""

import pytest

from tests.lab.conftest import Lab
from tests.lab.maintenance.reboots import host_flags, reboot, watchdogs
from tests.lab.steps import boot_id

pytestmark = pytest.mark.lab


def test_a_host_leaves_reboots_and_returns(cluster: Lab) -> None:
    before = boot_id(cluster, "node1")
    report = reboot(cluster, "--nodes", "node1")
    assert [done["host"] for done in report["rebooted"]] == ["node1"]
    assert report["remaining"] == []
    assert boot_id(cluster, "node1") != before
    assert host_flags(cluster) == {}
    assert watchdogs(cluster) == []
    assert cluster.bootstrap()["changed"] == 0
