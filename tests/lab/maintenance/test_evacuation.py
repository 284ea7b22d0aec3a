"""Maintenance is refused when it would be unsafe, and an interrupted run can be repeated or undone.

It harms no guest if a check hangs, if the host's Incus is dead, or if a second host fails.
"""

import json
import signal
import time

import pytest

from meshctl.host.reconnection import PATIENCE
from tests.lab import stalls
from tests.lab.advice import follow
from tests.lab.guests import instances, launch_containers, until, wait_for
from tests.lab.maintenance.reboots import host_flags, reboot, watchdogs
from tests.lab.steps import NODES, ceph, process, refused, running_cluster, wait_for_step, without_power

pytestmark = [pytest.mark.lab, pytest.mark.long]

OSD_RUNS = "systemctl is-active 'ceph-osd@*'"
WATCH_RUNS = "systemctl is-active meshctl-drained"
NAMES = ("w1", "w2", "w3")
# Whoever asked is killed while the first instance of three is on its way.
INTERRUPTED = """
incus cluster evacuate -q --force node3 </dev/null >/dev/null 2>&1 &
asked=$!
until incus query /1.0/cluster/members/node3 | grep -q '"status": "Evac'; do sleep 0.1; done
kill -9 "$asked"
"""
# The member's daemon dies with it, and starts again; what ran there runs on.
DIED = "systemctl kill --kill-whom=main --signal=KILL incus.service; systemctl start incus.service"


@pytest.fixture(scope="module")
def lab():
    yield from running_cluster("drain")


@pytest.fixture(scope="module")
def writers(lab):
    stalls.create_image(lab)
    with stalls.writing(lab, NODES):
        yield


def osd_of(lab, node):
    return next(entry for entry in ceph(lab, "osd tree")["nodes"] if entry["name"] == node)["children"][0]


def is_up(lab, osd):
    return any(entry["osd"] == osd and entry["up"] for entry in ceph(lab, "osd dump")["osds"])


def member_status(lab, node):
    return json.loads(lab.ssh("node1", f"incus query /1.0/cluster/members/{node}"))["status"]


def test_outside_the_window_nothing_is_touched(lab):
    closed = "00:00-00:01" if time.localtime().tm_hour > 0 else "12:00-12:01"
    done = reboot(lab, "--window", closed)
    assert (done["rebooted"], done["remaining"], done["changed"]) == ([], list(NODES), 0)


def test_hosts_that_need_no_reboot_are_left_alone(lab):
    lab.ssh("node2", "touch", "/run/reboot-required")
    lab.ssh("node2", "sh", "-c", "'echo linux-image-amd64 >/run/reboot-required.pkgs'")
    try:
        done = reboot(lab, "--if-needed", "--nodes", "node1,node3")
    finally:
        lab.ssh("node2", "rm", "/run/reboot-required", "/run/reboot-required.pkgs")
    assert (done["rebooted"], done["remaining"]) == ([], [])
    assert done["needed"] == {"node2": ["the system asks for it (/run/reboot-required: linux-image-amd64 )"]}


def test_a_host_that_is_missed_is_not_taken_away(lab):
    """With one OSD gone, every other host has copies that pools can't do without."""
    osd = osd_of(lab, "node3")
    lab.ssh("node3", "systemctl", "stop", f"ceph-osd@{osd}")
    try:
        wait_for("the OSD to be down", lambda: not is_up(lab, osd), 120)
        done = lab.call("-o", "json", "evacuate", lab.topology, "node1", "--yes")
        assert done.returncode == 6, done.stderr
        (problem,) = json.loads(done.stdout)["problems"]
        assert "the cluster would not survive without this host" in problem["what"]
        assert "Ceph's data" in problem["what"]
    finally:
        lab.ok("restore", lab.topology, "node3", "--yes")
    assert is_up(lab, osd)


def test_a_killed_run_leaves_no_noout_and_the_next_one_undoes_the_rest(lab):
    with process(lab, "reboot", lab.topology, "--nodes", "node3", "--yes") as run:
        wait_for_step(lab, run, "reboot", "ceph_osd.set-maintenance-in@node3")
        assert host_flags(lab) == {"node3": ["noout", "noup"]}
        assert lab.call("bootstrap", lab.topology, "--yes").returncode == 5
        wait_for_step(lab, run, "reboot", "incus.drain@node3")
    wait_for("noout to go by itself", lambda: host_flags(lab) == {}, 120)
    assert member_status(lab, "node3") == "Evacuated"
    report = lab.report("restore", lab.topology, "node3", "--yes")
    assert report["ok"]
    assert report["changed"] > 0
    assert member_status(lab, "node3") == "Online"
    assert lab.report("restore", lab.topology, "node3", "--yes")["changed"] == 0
    assert watchdogs(lab) == []


def test_nobody_gets_the_lock_while_a_host_is_away(lab):
    """The first host by name decides between runs, and it is the one that is away."""
    with process(lab, "reboot", lab.topology, "--nodes", "node1", "--yes") as run:
        wait_for_step(lab, run, "reboot", "ceph_osd.set-maintenance-in@node1")
        locked_out = 0
        while run.poll() is None:
            other = lab.call("certs", "renew", lab.topology, "--node", "node3", "--yes")
            if run.poll() is None:
                assert other.returncode in {1, 5}, other.stderr  # 1: node1 can't be reached
                locked_out += other.returncode == 5
        assert run.returncode == 0
    assert locked_out > 0


def places(lab):
    """Return the distinct pairs of a host and a status among the instances."""
    found = instances(lab)
    assert found.keys() == set(NAMES)
    return set(found.values())


@pytest.mark.parametrize("died", [False, True])
def test_an_interrupted_evacuation_stops_no_instance(lab, died):
    launch_containers(lab, **dict.fromkeys(NAMES, "-s local -c boot.host_shutdown_timeout=1 --target node3"))
    try:
        for name in NAMES:
            lab.ssh("node1", f"incus file create {name}/stubborn && incus restart -f {name}")
        lab.ssh("node1", "sh", "-s", given=INTERRUPTED)
        if died:
            lab.ssh("node3", DIED)
        lab.ok("evacuate", lab.topology, "node3", "--yes")
        assert places(lab) <= {("node1", "RUNNING"), ("node2", "RUNNING")}
        lab.ok("restore", lab.topology, "node3", "--yes")
        assert places(lab) == {("node3", "RUNNING")}
    finally:
        lab.there("node1", f"incus delete -f {' '.join(NAMES)}")


def refusal(lab):
    done = lab.call("-o", "json", "evacuate", lab.topology, "node2", "--yes")
    assert done.returncode == 6, done.stdout + done.stderr
    problem = json.loads(done.stdout)["problems"][0]
    assert "Incus does not answer" in problem["what"]
    lab.ssh("node2", f"systemctl is-active ovn-controller && {OSD_RUNS}")
    return problem["advice"]


def wait_for_member(lab):
    until(lab, "node1", "incus cluster list -f csv | grep '^node2,.*ONLINE'", 120)


def test_a_check_that_hangs_is_unknown_until_it_answers_again(lab):
    """The status of the layer `agent` ignores hosts that do not answer, and is the only user of `ps -C python3`."""
    wait_for("health", lambda: lab.call("status", lab.topology, "--timeout=15").returncode == 0, 120)
    script = '#!/bin/sh\ncase "$*" in *python3,strays*) sleep 20; esac\nexec /usr/bin/ps "$@"\n'
    lab.ssh("node2", "cat >/usr/local/bin/ps; chmod +x /usr/local/bin/ps", given=script)
    done = lab.call("-o", "json", "status", lab.topology, "--timeout=15")
    lab.ssh("node2", "rm /usr/local/bin/ps")
    assert (done.returncode, json.loads(done.stdout)["timed_out"]) == (4, ["agent"])
    assert [(one["issue"], one["host"]) for one in json.loads(done.stdout)["issues"]] == [("late-host", "node2")]


def test_guests_keep_running_on_a_host_whose_incus_cannot_start(lab, writers):
    program = lab.ssh("node2", "readlink /proc/$(systemctl show incus -P MainPID)/exe").strip()
    boots = {one.boot for one in stalls.reports(lab, "node2", "1")}
    lab.ssh("node2", f"mount --bind /bin/false {program}; systemctl kill -s KILL --kill-whom=main incus")
    until(lab, "node1", "incus cluster list -f csv | grep '^node2,.*OFFLINE'", 120)
    advice = refusal(lab)
    assert "Incus does not answer" in refused(lab, "shutdown", "--yes")
    lab.ssh("node2", f"umount -l {program}")
    follow(lab, "node2", advice)
    wait_for_member(lab)
    stalls.stall_so_far(lab, NODES)
    assert {one.boot for one in stalls.reports(lab, "node2", "1")} == boots


def test_guests_that_stopped_with_their_incus_are_not_left_behind(lab, writers):
    lab.ssh("node2", "systemctl stop incus.socket incus.service")
    follow(lab, "node2", refusal(lab))
    wait_for_member(lab)
    wait_for("the guest", lambda: stalls.reports(lab, "node2", "1"), 120)


def wait_for_writes(lab):
    began = time.monotonic()
    until(lab, "node2", OSD_RUNS, 120)
    stalls.stall_so_far(lab, ["node1"])
    print(f"The guests on node1 write again after {time.monotonic() - began:.0f} s.")


def restore(lab):
    until(lab, "node1", "incus cluster list -f csv | grep '^node3,.*ONLINE'", 400)
    lab.ok("restore", lab.topology, "node2", "--yes")
    assert lab.there("node2", WATCH_RUNS).returncode


def test_an_evacuated_host_serves_again_when_a_second_host_fails(lab, writers):
    for _ in range(2):
        lab.ok("evacuate", lab.topology, "node2", "--yes")
    left = lab.ssh("node2", "systemctl list-units --plain --no-legend --state=running -t service | cut -d' ' -f1")
    assert "frr.service" in left
    assert not any(word in left for word in ("ceph-osd", "ceph-mon", "ceph-mgr", "ovn-", "incus.service")), left
    assert host_flags(lab) == {}, "noout would outlive the run"
    with without_power(lab, "node3"):
        wait_for_writes(lab)
        wait_for("healing", lambda: len(stalls.reports(lab, "node1", "1")) == len(NODES), 200)
    restore(lab)
    assert "meshctl-restore" not in lab.ssh("node2", "ovn-nbctl", "--no-leader-only", "list", "HA_Chassis_Group")


def test_the_osds_of_a_reboot_start_again_when_a_second_host_fails(lab, writers):
    """The run is paused, so it still holds the lock, `noup` is set, and the monitor has not stopped yet."""
    with process(lab, "reboot", lab.topology, "--nodes=node2", "--yes") as run:
        lab.ssh("node2", f'timeout 300 sh -c "while {OSD_RUNS}; do sleep 0.1; done"')
        run.send_signal(signal.SIGSTOP)
        with without_power(lab, "node3"):
            wait_for_writes(lab)
            run.send_signal(signal.SIGCONT)
            assert run.wait(200 + PATIENCE)  # The run first tries to connect to node3 again.
            stalls.stall_so_far(lab, ["node1"])
    restore(lab)
