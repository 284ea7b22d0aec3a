"""Disks are removed and replaced under writers, whether they work or have failed.

The tests share one cluster and run in this order. The removals leave each host with one disk.
"""

import signal
from pathlib import Path

import pytest

from tests.lab.advice import issues
from tests.lab.guests import launch_containers, until
from tests.lab.healing.outages import restored, taken_over
from tests.lab.load import Load
from tests.lab.steps import NODES, TRIANGLE_TEXT, ceph, edit, process, refused, running_cluster, without_power
from tests.unit.cli.schemas import check

pytestmark = [pytest.mark.lab, pytest.mark.long]

PLACE = "node2:/dev/sdb"
NEW = "blkdiscard --force /dev/sdb"
"""What makes another disk of it: nothing is on it."""


def with_second_disks(path, *numbers):
    text = TRIANGLE_TEXT
    for number in numbers:
        text = text.replace(f"172.31.0.1{number}, disks: [/dev/sdb", f"172.31.0.1{number}, disks: [/dev/sdb, /dev/sdc")
    Path(path).write_text(text)


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    topology = tmp_path_factory.mktemp("shrink") / "my.yaml"
    with_second_disks(topology, 2, 3)
    yield from running_cluster("disks", topology=str(topology))


@pytest.fixture
def load(lab):
    load = Load.on(lab)
    load.start_writers()
    yield load
    load.stop()


def assert_no_write_failed(load):
    assert [load.failures(node) for node in NODES] == [[], [], []]


def assert_no_write_was_lost(load):
    assert [load.lost_writes(node) for node in NODES] == [[], [], []]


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
        until(lab, "node1", r"grep -qx '\[\]' /run/meshctl/reserved", 180)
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
    assert_no_write_failed(load)
    assert_no_write_was_lost(load)


def test_a_failed_disk_is_removed(lab, load):
    number = lab.ssh("node3", "ceph-bluestore-tool show-label --dev /dev/sdc | grep whoami | tr -dc 0-9")
    lab.ssh("node3", f"systemctl stop ceph-osd@{number} && rm /dev/sdc")
    assert lab.report(*removal(lab, "node3:/dev/sdc"))["daemons"] == [f"osd.{number}"]
    with_second_disks(lab.topology)
    assert_whole(lab, 3)
    lab.ssh("node3", f"! ls -d /var/lib/ceph/osd/ceph-{number} && ! systemctl is-enabled ceph-osd@{number}")
    assert_no_write_was_lost(load)


def osds_by_host(lab):
    """Return the name and the state of each host's OSD."""
    nodes = ceph(lab, "osd tree")["nodes"]
    states = {node["id"]: f"{node['name']} {node['status']}" for node in nodes if node["type"] == "osd"}
    return {node["name"]: states[node["children"][0]] for node in nodes if node["type"] == "host"}


def replace_disk(lab, *options):
    return lab.call("disk", "replace", lab.topology, PLACE, "--yes", PLACE, *options)


def assert_replaced(lab, before):
    """The hosts have OSDs with the same numbers, nothing is left of the old disk, and a bootstrap changes nothing."""
    assert osds_by_host(lab) == before
    number = before["node2"].split()[0].removeprefix("osd.")
    left = lab.ssh("node2", "ls /var/lib/ceph/osd /etc/ceph/meshctl-osd; systemctl --failed --no-legend").split()
    assert {word for word in left if word.startswith("ceph-") or word.endswith(".env")} == {
        f"ceph-{number}",
        f"{number}.env",
    }
    assert len(lab.ssh("node1", "ceph auth ls 2>/dev/null | grep ^osd").split()) == len(NODES)
    assert lab.ssh("node1", "ceph health").strip() == "HEALTH_OK"
    assert lab.bootstrap()["changed"] == 0


def test_a_failed_disk_is_replaced(lab, load):
    before, real = osds_by_host(lab), lab.ssh("node2", "readlink /dev/sdb").strip()
    lab.ssh("node2", f"systemctl kill --signal KILL 'ceph-osd@*'; sleep 1; systemctl stop 'ceph-osd@*'; {NEW}")
    lab.ssh("node2", "rm /dev/sdb")
    done = replace_disk(lab)
    assert done.returncode == 6, done.stdout + done.stderr
    assert "and there is no replacement: /dev/sdb does not exist" in done.stderr
    started = lab.call("bootstrap", lab.topology, "--yes")
    assert f"If the disk has failed: `meshctl disk replace {lab.topology} {PLACE}`" in started.stdout
    lab.ssh("node2", f"ln -s {real} /dev/sdb")
    done = replace_disk(lab)
    assert done.returncode == 0, done.stdout + done.stderr
    assert_replaced(lab, before)
    assert_no_write_failed(load)
    assert_no_write_was_lost(load)


def test_a_working_disk_is_replaced(lab, load):
    """It leaves service first; the same command is right again once it was exchanged."""
    before = osds_by_host(lab)
    assert replace_disk(lab).returncode == 0
    assert osds_by_host(lab) == before, "a disk without a fault stays"
    out = replace_disk(lab, "--working")
    assert out.returncode == 0, out.stdout + out.stderr
    assert "put the new disk in its place, and run the same command again" in out.stdout
    assert osds_by_host(lab)["node2"].endswith("destroyed")
    assert replace_disk(lab).returncode == 6, "the old disk is still there"
    lab.ssh("node2", NEW)
    assert replace_disk(lab).returncode == 0
    assert_replaced(lab, before)
    assert_no_write_was_lost(load)


def test_a_bootstrap_replaces_a_dead_disk_with_an_empty_one(lab):
    """Doctor names `disk replace`, but a bootstrap does the same."""
    before = {osd["uuid"] for osd in ceph(lab, "osd dump")["osds"]}
    lab.ssh("node2", f"systemctl stop 'ceph-osd@*' && {NEW}")
    finding = issues(lab, 60)["dead-disk"]
    assert (finding["host"], "/dev/sdb is empty" in finding["evidence"]) == ("node2", True)
    assert f"`meshctl disk replace {lab.topology} {PLACE}`" in finding["fix"]
    assert lab.bootstrap()["ok"]
    after = {osd["uuid"] for osd in ceph(lab, "osd dump")["osds"]}
    assert (len(after), len(after & before)) == (3, 2)
    assert len(lab.ssh("node1", "ceph auth ls 2>/dev/null | grep ^osd").split()) == 3
    weights = [node["crush_weight"] for node in ceph(lab, "osd tree")["nodes"] if node["type"] == "osd"]
    assert weights == [pytest.approx(0.0078, abs=0.001)] * 3
    assert len(lab.ssh("node2", "ls /var/lib/ceph/osd /etc/ceph/meshctl-osd | grep -e ^ceph- -e env").split()) == 2
    assert lab.ssh("node2", "systemctl --failed --no-legend").strip() == ""
    assert lab.bootstrap()["changed"] == 0


def test_a_deleted_line_takes_no_copies_away(lab):
    """The bootstrap is refused before any change, until the topology states the number of copies."""
    edit(lab, "172.31.0.13, disks: [/dev/sdb]", "172.31.0.13")
    told = refused(lab, "bootstrap", "--yes")
    assert "incus keeps 3" in told
    assert "`ceph: {replicas: 2}`" in told
    assert [(pool["size"], pool["min_size"]) for pool in ceph(lab, "osd dump")["pools"]] == [(3, 2), (3, 2)]
