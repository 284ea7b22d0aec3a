"""The guests hardly notice the upgrade from Debian 12 to Debian 13, even if a run is killed."""

import pytest

from tests.lab.figures import Figures
from tests.lab.maintenance.reboots import working
from tests.lab.steps import running_cluster
from tests.lab.upgrades.interruption import kill_during_unpacking
from tests.lab.upgrades.next_release import RELEASE, codenames, everything_is_new, upgrade_release

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.alone]


@pytest.fixture(scope="module")
def lab():
    yield from running_cluster("relup", "--release", "bookworm")


def test_a_dry_run_changes_nothing(lab):
    assert len(lab.report("upgrade", lab.topology, *RELEASE, "--dry-run")["runbook"]) == 5
    assert codenames(lab) == ["bookworm"] * 3


def test_a_run_killed_in_the_middle_of_the_second_host_is_continued(lab):
    with working(lab) as load:
        kill_during_unpacking(lab, "node2", *RELEASE, seconds=3000)
        assert lab.ssh("node2", "cat", "/var/lib/meshctl/masked").split()
        report = upgrade_release(lab)
        figures = Figures(load, report, "upgrade", runs=2)
    print(figures)
    assert figures.failed_writes == 0
    assert figures.lost_writes == []
    assert figures.writer_gap < 2, figures
    assert figures.pings_lost < 1, figures
    assert max(figures.moves) < 6, figures
    assert [host for host, found in report["packages"].items() if found] == ["node3"]
    everything_is_new(lab)
