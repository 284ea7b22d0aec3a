"""Maintenance on real daemons: a rolling reboot under load, refusals, and runs that are killed half way."""

import json
import signal
import time

import pytest

from tests.lab.conftest import Lab
from tests.lab.figures import Figures
from tests.lab.load import NODES
from tests.lab.maintenance.reboots import CEPH, boot, host_flags, process, reboot, until, watchdogs, working

pytestmark = [pytest.mark.lab, pytest.mark.long]


def test_rolling_reboot_under_load(cluster: Lab) -> None:
    """Three hosts in turn: nothing is lost, nothing fails, and the cluster is as it was before."""
    with working(cluster) as load:
        before = {node: boot(cluster, node) for node in NODES}
        figures = Figures(load, reboot(cluster))
        print(figures)
        assert [done["host"] for done in figures.report["rebooted"]] == list(NODES)
        assert figures.report["remaining"] == []
        assert all(boot(cluster, node) != before[node] for node in NODES)
        assert host_flags(cluster) == {}
        assert watchdogs(cluster) == []
        assert figures.failed_writes == 0
        assert figures.lost_writes == []
        # A naive reboot stops all writes for 13 to 26 s.
        assert figures.writer_gap < 2, figures
        assert figures.pings_lost < 1, figures
        assert figures.uplink_lost < 1, figures
        assert max(figures.moves) < 6, figures


def test_outside_the_window_nothing_is_touched(cluster: Lab) -> None:
    closed = "00:00-00:01" if time.localtime().tm_hour > 0 else "12:00-12:01"
    done = reboot(cluster, "--window", closed)
    assert (done["rebooted"], done["remaining"], done["changed"]) == ([], list(NODES), 0)


def test_hosts_that_need_no_reboot_are_left_alone(cluster: Lab) -> None:
    cluster.ssh("node2", "touch", "/run/reboot-required")
    cluster.ssh("node2", "sh", "-c", "'echo linux-image-amd64 >/run/reboot-required.pkgs'")
    try:
        done = reboot(cluster, "--if-needed", "--nodes", "node1,node3")
    finally:
        cluster.ssh("node2", "rm", "/run/reboot-required", "/run/reboot-required.pkgs")
    assert (done["rebooted"], done["remaining"]) == ([], [])
    assert done["needed"] == {"node2": ["the system asks for it (/run/reboot-required: linux-image-amd64 )"]}


def test_a_host_that_is_missed_is_not_taken_away(cluster: Lab) -> None:
    """With one OSD gone, every other host has copies that pools can't do without."""
    osd = osd_of(cluster, "node3")
    cluster.ssh("node3", "systemctl", "stop", f"ceph-osd@{osd}")
    try:
        until(lambda: not up(cluster, osd), "the OSD to be down")
        refused = cluster.call("-o", "json", "evacuate", cluster.topology, "node1", "--yes")
        assert refused.returncode == 6, refused.stderr
        (problem,) = json.loads(refused.stdout)["problems"]
        assert "the cluster would not survive without this host" in problem["what"]
        assert "Ceph's data" in problem["what"]
    finally:
        cluster.ok("restore", cluster.topology, "node3", "--yes")
    assert up(cluster, osd)


def test_evacuate_and_restore(cluster: Lab) -> None:
    cluster.ok("evacuate", cluster.topology, "node2", "--yes")
    left = cluster.ssh("node2", "systemctl list-units --plain --no-legend --state=running -t service | cut -d' ' -f1")
    assert "frr.service" in left
    assert not any(word in left for word in ("ceph-osd", "ceph-mon", "ceph-mgr", "ovn-", "incus.service")), left
    assert host_flags(cluster) == {}, "noout would outlive the run"
    cluster.ok("restore", cluster.topology, "node2", "--yes")
    assert "meshctl-restore" not in cluster.ssh("node2", "ovn-nbctl", "--no-leader-only", "list", "HA_Chassis_Group")
    again = cluster.report("restore", cluster.topology, "node2", "--yes")
    assert again["changed"] == 0


def test_a_killed_run_leaves_no_noout_and_the_next_one_undoes_the_rest(cluster: Lab) -> None:
    with process(cluster, "reboot", cluster.topology, "--nodes", "node3", "--yes") as run:
        until(lambda: host_flags(cluster) == {"node3": ["noout"]}, "noout", 600)
        assert cluster.call("bootstrap", cluster.topology, "--yes").returncode == 5
        until(lambda: member(cluster, "node3") == "Evacuated", "the evacuation", 600)
        run.send_signal(signal.SIGKILL)
        run.wait(10)
    until(lambda: host_flags(cluster) == {}, "noout to go by itself")
    assert member(cluster, "node3") == "Evacuated"
    report = cluster.report("restore", cluster.topology, "node3", "--yes")
    assert report["ok"]
    assert report["changed"] > 0
    assert member(cluster, "node3") == "Online"
    assert watchdogs(cluster) == []


def test_nobody_gets_the_lock_while_a_host_is_away(cluster: Lab) -> None:
    """The first host by name decides between runs, and it is the one that is away."""
    with process(cluster, "reboot", cluster.topology, "--nodes", "node1", "--yes") as run:
        until(lambda: host_flags(cluster, "node2") == {"node1": ["noout"]}, "the run to hold the lock", 600)
        refused = 0
        while run.poll() is None:
            other = cluster.call("certs", "renew", cluster.topology, "--node", "node3", "--yes")
            if run.poll() is None:
                assert other.returncode in {1, 5}, other.stderr  # 1: node1 can't be reached
                refused += other.returncode == 5
        assert run.returncode == 0
    assert refused > 0


def osd_of(lab: Lab, node: str) -> int:
    tree = json.loads(lab.ssh("node1", *CEPH, "osd", "tree"))
    return int(next(entry for entry in tree["nodes"] if entry["name"] == node)["children"][0])


def up(lab: Lab, osd: int) -> bool:
    dump = json.loads(lab.ssh("node1", *CEPH, "osd", "dump"))
    return any(entry["osd"] == osd and entry["up"] for entry in dump["osds"])


def member(lab: Lab, node: str) -> str:
    members = json.loads(lab.ssh("node1", "incus", "query", "'/1.0/cluster/members?recursion=1'"))
    return str(next(entry["status"] for entry in members if entry["server_name"] == node))
