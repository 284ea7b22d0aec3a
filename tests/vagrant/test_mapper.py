"""One host with dm-crypt, a database device, two OSDs on one disk and a thin pool survives a power loss."""

import pytest

from tests.vagrant.machines import MARKS, running_machines

pytestmark = [*MARKS, pytest.mark.stages]


@pytest.fixture(scope="module")
def machines():
    with running_machines("mapper") as machines:
        yield machines


def test_the_devices_return_after_a_power_loss(machines, record_testsuite_property):
    machines.bootstrap()
    record_testsuite_property("incus", machines.incus_version())
    machines.lose_power()
    for disk, kind, count in (("sdb", "crypt", 1), ("sde", "crypt", 1), ("sdc", "lvm", 2)):
        assert machines.on("node1", "lsblk", "-no", "TYPE", f"/dev/{disk}").split().count(kind) == count, disk


def test_the_thin_pool_takes_a_volume(machines):
    machines.on("node1", "incus", "storage", "volume", "create", "thin", "tried")
    assert "tried" in machines.on("node1", "lvs", "--noheadings", "-o", "lv_name")
    machines.on("node1", "incus", "storage", "volume", "delete", "thin", "tried")


def test_a_second_bootstrap_changes_nothing(machines):
    assert machines.bootstrap()["changed"] == 0
