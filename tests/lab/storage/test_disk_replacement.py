"""Disks are removed and replaced under writers, whether they work or have failed.

The tests share one cluster and run in this order. Its first bootstrap wipes three disks, and the removals leave each
host with one disk.
"""

import json
import os
import re
import signal
from pathlib import Path

import pytest

from tests.lab.advice import issues
from tests.lab.conftest import running_lab
from tests.lab.guests import launch_containers, until
from tests.lab.healing.outages import restored, taken_over
from tests.lab.load import Load
from tests.lab.steps import NODES, TRIANGLE_TEXT, ceph, process, refused, without_power
from tests.lab.storage.disk_contents import WIPE, put
from tests.unit.cli.schemas import check

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.stages]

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
    yield from running_lab(f"disks{os.getpid()}", topology=str(topology))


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


def bootstrap_with_wipe(lab):
    """Name the first disk of each host with --wipe, and return the report."""
    return json.loads(lab.ok("-o", "json", "bootstrap", lab.topology, "--yes", *WIPE, timeout=1500))


def wiped_disks(report):
    """Return the number of wiped disks of each host."""
    changes = {step["id"]: step["changed"] for step in report["steps"]}
    return [changes[f"wipe@{node}"] for node in NODES]


def test_named_disks_become_osds_and_repeating_it_destroys_nothing(lab):
    put(lab, "node1", "partitions")
    put(lab, "node2", "a physical volume")
    put(lab, "node3", "another cluster's OSD")
    assert wiped_disks(bootstrap_with_wipe(lab)) == [1, 1, 1]
    assert bootstrap_with_wipe(lab)["changed"] == 0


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


def osd(lab, node):
    """Return the ID and the UUID of the OSD on a host's disk."""
    shown = lab.ssh(node, "ceph-bluestore-tool show-label --dev /dev/sdb")
    return re.findall(r'"whoami": "(\d+)"', shown)[0], re.findall(r'"osd_uuid": "(\S+)"', shown)[0]


def test_an_osd_of_this_cluster_is_found_again(lab):
    """The host has forgotten everything about Ceph but what is on the disk and in its monitor's store."""
    number, uuid = osd(lab, "node2")
    lab.ssh(
        "node2",
        f"systemctl stop ceph-osd@{number} && umount /var/lib/ceph/osd/ceph-{number} &&"
        f" rm -rf /var/lib/ceph/osd/ceph-{number} /etc/ceph/ceph.conf /etc/ceph/meshctl-osd",
    )
    assert lab.bootstrap()["ok"]
    assert osd(lab, "node2") == (number, uuid)
    assert lab.bootstrap()["changed"] == 0


def test_an_osd_that_the_cluster_has_forgotten_is_wiped_only_by_name(lab):
    number, uuid = osd(lab, "node3")
    lab.ssh(
        "node3",
        f"systemctl disable --now ceph-osd@{number} && ceph osd purge {number} --force --yes-i-really-mean-it &&"
        f" umount /var/lib/ceph/osd/ceph-{number}",
    )
    told = refused(lab, "bootstrap", "--yes")
    assert f"an OSD that was removed from this cluster: osd.{number}, {uuid}" in told
    assert "--wipe node3:/dev/sdb to erase the disk" in told
    assert wiped_disks(bootstrap_with_wipe(lab)) == [0, 0, 1]
    assert osd(lab, "node3")[1] != uuid
    assert lab.bootstrap()["changed"] == 0
