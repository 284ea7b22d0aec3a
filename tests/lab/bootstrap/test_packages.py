"""From hosts that have nothing but sshd: the packages are installed for real, from a repository inside the lab."""

import os
from collections.abc import Iterator

import pytest

from tests.lab.conftest import Lab, running_lab
from tests.lab.maintenance.reboots import process, until

pytestmark = [pytest.mark.lab, pytest.mark.long]


@pytest.fixture(scope="module")
def bare() -> Iterator[Lab]:
    yield from running_lab(f"bare{os.getpid()}", "--image", "bare")


def unpacked(lab: Lab, node: str) -> int:
    """Packages that dpkg has yet to configure."""
    return lab.ssh(node, "dpkg-query", "-W", "-f", "'${db:Status-Status}\\n'").split().count("unpacked")


def test_an_installation_ends_with_its_host(bare: Lab) -> None:
    """The power goes in the middle of Ceph's packages, when links and routes are there already."""
    assert "not found" in bare.call("lab", "ssh", bare.topology, "node1", "vtysh", "-c", "exit").stderr
    with process(bare, "bootstrap", bare.topology, "--yes") as run:
        until(lambda: "FRRouting" in bare.there("node2", "vtysh", "-c", "'show version'").stdout, "FRR", 900)
        until(lambda: bare.there("node2", "test", "-e", "/usr/bin/ceph-mon").returncode == 0, "Ceph's programs", 900)
        bare.ok("lab", "power-off", bare.topology, "node2")
        assert run.wait(900) != 0
    bare.ok("lab", "power-on", bare.topology, "node2")
    assert unpacked(bare, "node2") > 1


def test_the_next_run_continues_and_makes_the_cluster(bare: Lab) -> None:
    report = bare.bootstrap()
    assert report["ok"]
    assert unpacked(bare, "node2") == 0


def test_second_run_installs_nothing(bare: Lab) -> None:
    assert bare.bootstrap()["changed"] == 0
