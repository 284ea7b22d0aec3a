"""The alert for a failing disk follows the same rules as `doctor`."""

import json
from pathlib import Path

import pytest

from meshctl.agent.exporter import storage
from meshctl.agent.exporter.sample import sample


class HostWithSmartctl:
    """A host on which smartctl prints one report."""

    def __init__(self, report):
        self.report = report

    def path(self, _name):
        return Path(__file__)

    def run(self, *_argv, check):
        assert not check, "smartctl exits with a nonzero status for every warning"
        return json.dumps(self.report)


@pytest.mark.parametrize(("warning", "failing"), [(0, False), (0b10, False), (0b100, True), (0b110, True)])
def test_a_disk_that_is_only_hot_is_not_failing(warning, failing):
    log = {"critical_warning": warning}
    host = HostWithSmartctl({"smart_status": {"passed": not warning}, "nvme_smart_health_information_log": log})
    assert list(storage.smart({"disks": ["/dev/sdb"]}, host)) == [sample("disk_failing", failing, disk="/dev/sdb")]
