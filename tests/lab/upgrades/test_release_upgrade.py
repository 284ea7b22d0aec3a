"""Debian 12 to Debian 13 with Debian's own packages: all hosts go there while they work, also when a run is killed."""

import json
import signal
from collections.abc import Iterator
from typing import Any

import pytest

from tests.lab.conftest import Lab, running_lab
from tests.lab.figures import Figures
from tests.lab.guests import Guest
from tests.lab.load import NODES
from tests.lab.maintenance.reboots import host_flags, process, until, watchdogs, working
from tests.lab.upgrades.unpacking import is_unpacking

pytestmark = [pytest.mark.lab, pytest.mark.long]

RELEASE = ("--release", "trixie")


@pytest.fixture
def bookworm() -> Iterator[Lab]:
    """A cluster of Debian 12 hosts."""
    for lab in running_lab("relup", "--release", "bookworm"):
        assert lab.bootstrap()["ok"]
        yield lab


def test_a_cluster_goes_to_the_next_release_under_load(bookworm: Lab) -> None:
    """Nothing is lost, and what is asked for in between is seen: versions of both releases side by side."""
    shown = json.loads(bookworm.ok("-o", "json", "upgrade", bookworm.topology, *RELEASE, "--dry-run"))
    assert len(shown["runbook"]) == 5
    assert codenames(bookworm) == ["bookworm"] * 3
    with working(bookworm) as load:
        hardly_noticed(Figures(load, upgrade(bookworm), "upgrade"))
    everything_is_new(bookworm)


def test_a_run_killed_in_the_middle_of_the_second_host_is_continued(bookworm: Lab) -> None:
    """The controller dies, and dpkg on the host with it."""
    with working(bookworm) as load:
        with process(bookworm, "upgrade", bookworm.topology, *RELEASE, "--yes") as run:
            until(lambda: is_unpacking(bookworm, "node2"), "half installed packages", 3000)
            run.send_signal(signal.SIGKILL)
            bookworm.ssh("node2", "sh", "-c", "'kill -9 $(pgrep -x \"dpkg|apt-get|sh\")'", "||", "true")
            run.wait(10)
        assert bookworm.ssh("node2", "cat", "/var/lib/meshctl/masked").split()
        report = upgrade(bookworm)
        hardly_noticed(Figures(load, report, "upgrade", runs=2))
        assert [host for host, found in report["packages"].items() if found] == ["node3"]
    everything_is_new(bookworm)


def test_a_virtual_machine_runs_through_it(bookworm: Lab) -> None:
    guest = Guest.launch(bookworm, "vm")
    before = guest.state()
    assert [one["action"] for one in upgrade(bookworm)["instances"]] == ["live"]
    assert codenames(bookworm) == ["trixie"] * 3
    guest.assert_kept_running(before)
    guest.assert_clean_volume()


def test_a_newer_incus_comes_from_the_backports() -> None:
    """All members restart together, and another run finds nothing to do."""
    for lab in running_lab("relback"):
        assert lab.bootstrap()["ok"]
        first, again = (
            json.loads(lab.ok("-o", "json", "upgrade", lab.topology, "--backports", "--yes", timeout=1500))
            for _run in range(2)
        )
        assert {one["available"][0] for one in first["packages"]["node1"]} == {"7"}
        assert (again["changed"], again["packages"]["node1"]) == (0, [])
        assert lab.ssh("node3", "incus", "--version").startswith("7.")


def hardly_noticed(figures: Figures) -> None:
    """The figures that an owner is promised: on a machine that has nothing else to do."""
    print(figures)
    assert figures.failed_writes == 0
    assert figures.lost_writes == []
    assert figures.writer_gap < 2, figures
    assert figures.pings_lost < 1, figures
    assert max(figures.moves) < 6, figures


def upgrade(lab: Lab) -> dict[str, Any]:
    said = lab.ok("-o", "json", "upgrade", lab.topology, *RELEASE, "--yes", timeout=7200)
    report: dict[str, Any] = json.loads(said)
    return report


def codenames(lab: Lab) -> list[str]:
    return [lab.ssh(node, ". /etc/os-release; echo $VERSION_CODENAME").strip() for node in NODES]


def everything_is_new(lab: Lab) -> None:
    """And nothing is left of the way: another run, and a bootstrap, find nothing to do."""
    assert codenames(lab) == ["trixie"] * 3
    assert host_flags(lab) == {}
    assert watchdogs(lab) == []
    for node in NODES:
        left = "/var/lib/meshctl/masked /run/reboot-required /usr/sbin/policy-rc.d"
        assert not lab.ssh(node, "ls", left, "2>/dev/null", "||", "true").strip()
        assert "paused" not in lab.ssh(node, "ovn-appctl", "-t", "ovn-northd", "status")
    versions = json.loads(lab.ssh("node1", "ceph", "versions"))["overall"]
    assert len(versions) == 1, versions
    assert json.loads(lab.ssh("node1", "ceph", "osd", "dump", "-f", "json"))["require_osd_release"] == "reef"
    assert upgrade(lab)["changed"] == 0
    assert lab.bootstrap()["changed"] == 0
