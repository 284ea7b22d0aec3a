"""A disk leaves for good under writers, working or failed; one that the copies need is refused."""

import os
import signal
from pathlib import Path

import pytest

from tests.lab.conftest import ROOT, TRIANGLE, running_lab
from tests.lab.guests import launch_containers, until
from tests.lab.healing.outages import restored, taken_over, without_power
from tests.lab.load import NODES, Load
from tests.lab.maintenance.reboots import process
from tests.unit.cli.schemas import check

pytestmark = [pytest.mark.lab, pytest.mark.long]

ONE_EACH = (ROOT / TRIANGLE).read_text()


def with_second_disks(path, *numbers):
    text = ONE_EACH
    for number in numbers:
        text = text.replace(f"172.31.0.1{number}, disks: [/dev/sdb", f"172.31.0.1{number}, disks: [/dev/sdb, /dev/sdc")
    Path(path).write_text(text)


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    topology = tmp_path_factory.mktemp("shrink") / "my.yaml"
    with_second_disks(topology, 2, 3)
    for lab in running_lab(f"less{os.getpid()}", topology=str(topology)):
        assert lab.bootstrap()["ok"]
        yield lab


@pytest.fixture(scope="module")
def load(lab):
    load = Load.on(lab)
    load.start_writers()
    return load


def removal(lab, disk):
    return "disk", "remove", lab.topology, disk, "--yes", disk


def assert_whole(lab, osds):
    assert lab.bootstrap()["ok"]
    assert (len(lab.ssh("node1", "ceph osd ls").split()), lab.ssh("node1", "ceph health")) == (osds, "HEALTH_OK\n")
    assert lab.bootstrap()["changed"] == 0


def test_the_only_disk_of_a_host_is_refused(lab):
    told = lab.call(*removal(lab, "node1:/dev/sdb"))
    assert (told.returncode, "keeps 3 copies, but only 2 hosts would be left" in told.stderr) == (6, True), told.stderr


def test_a_lost_host_is_healed_while_the_run_waits_for_ceph(lab):
    """The flag holds the run up at first. Then a pool that cannot get its copies does, while all others serve."""
    launch_containers(lab, **{"on-node3": "--target node3"})
    lab.ssh("node1", "ceph osd set norecover")
    with process(lab, *removal(lab, "node2:/dev/sdc")) as run:
        until(lab, "node1", "grep -q 'host node2' /run/meshctl/reserved && test -e /run/meshctl/holder", 60)
        until(lab, "node1", "test -e /run/meshctl/passive", 180)
        lab.ssh("node1", "ceph osd pool set .mgr size 4 && sleep 10 && ceph osd unset norecover")
        until(lab, "node1", "! ceph pg stat | grep -E 'recover|backfill'", 120)
        with without_power(lab, "node3"):
            print(f"the instance runs elsewhere after {taken_over(lab, 'node3'):.0f} s")
            assert run.poll() is None
            run.send_signal(signal.SIGKILL)
    drained = "$(ceph osd tree | awk '$3 == 0 {print $4}')"
    lab.ssh("node1", f"ceph osd crush reweight {drained} 0.0078 && ceph osd pool set .mgr size 3")
    restored(lab, "node3")
    lab.ssh("node1", "incus delete -f on-node3")


def test_a_working_disk_is_removed_also_after_an_interruption(lab, load):
    with_second_disks(lab.topology, 3)
    assert "runs on a disk of node2 that is not in the topology" in lab.call("plan", lab.topology).stdout
    with_second_disks(lab.topology, 2, 3)
    with process(lab, *removal(lab, "node2:/dev/sdc")) as run:
        until(lab, "node1", "ceph osd tree | grep -E ' 0 +osd'", 120)
        run.send_signal(signal.SIGKILL)
    told = check(lab.ok("-o", "json", *removal(lab, "node2:/dev/sdc")), "meshctl/disk-remove/1")
    assert len(told["daemons"]) == 1
    assert lab.report(*removal(lab, "node2:/dev/sdc"))["changed"] == 0
    with_second_disks(lab.topology, 3)
    assert_whole(lab, 4)
    assert [load.failures(node) for node in NODES] == [[]] * 3


def test_a_failed_disk_is_removed(lab, load):
    number = lab.ssh("node3", "ceph-bluestore-tool show-label --dev /dev/sdc | grep whoami | tr -dc 0-9")
    lab.ssh("node3", f"systemctl stop ceph-osd@{number} && rm /dev/sdc")
    assert lab.report(*removal(lab, "node3:/dev/sdc"))["daemons"] == [f"osd.{number}"]
    with_second_disks(lab.topology)
    assert_whole(lab, 3)
    lab.ssh("node3", f"! ls -d /var/lib/ceph/osd/ceph-{number} && ! systemctl is-enabled ceph-osd@{number}")
    assert [load.lost_writes(node) for node in NODES] == [[]] * 3
