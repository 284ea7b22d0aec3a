"""Maintenance harms no guest if a check hangs, if the host's Incus is dead, or if a second host fails."""

import json
import os
import signal
import subprocess
import sys
import time

import pytest

from meshctl.host.reconnection import PATIENCE
from tests.lab import stalls
from tests.lab.advice import follow
from tests.lab.conftest import ROOT, running_lab
from tests.lab.guests import until, wait_for

pytestmark = [pytest.mark.lab, pytest.mark.long]

REFUSED = 6
OSD_RUNS = "systemctl is-active 'ceph-osd@*'"
WATCH_RUNS = "systemctl is-active meshctl-drained"


@pytest.fixture(scope="module")
def lab():
    for lab in running_lab(f"drain{os.getpid()}"):
        lab.bootstrap()
        stalls.create_image(lab)
        with stalls.writing(lab, stalls.NODES):
            yield lab


def refusal(lab):
    done = lab.call("-o", "json", "evacuate", lab.topology, "node2", "--yes")
    assert done.returncode == REFUSED, done.stdout + done.stderr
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


def test_guests_keep_running_on_a_host_whose_incus_cannot_start(lab):
    program = lab.ssh("node2", "readlink /proc/$(systemctl show incus -P MainPID)/exe").strip()
    boots = {one.boot for one in stalls.reports(lab, "node2", "1")}
    lab.ssh("node2", f"mount --bind /bin/false {program}; systemctl kill -s KILL --kill-whom=main incus")
    until(lab, "node1", "incus cluster list -f csv | grep '^node2,.*OFFLINE'", 120)
    advice = refusal(lab)
    shutdown = lab.call("shutdown", lab.topology, "--yes")
    assert (shutdown.returncode, "Incus does not answer" in shutdown.stderr) == (REFUSED, True), shutdown.stderr
    lab.ssh("node2", f"umount -l {program}")
    follow(lab, "node2", advice)
    wait_for_member(lab)
    stalls.stall_so_far(lab, stalls.NODES)
    assert {one.boot for one in stalls.reports(lab, "node2", "1")} == boots


def test_guests_that_stopped_with_their_incus_are_not_left_behind(lab):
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


def test_an_evacuated_host_serves_again_when_a_second_host_fails(lab):
    for _ in range(2):
        lab.ok("evacuate", lab.topology, "node2", "--yes")
    assert lab.there("node2", OSD_RUNS).returncode
    with stalls.power_loss(lab, "node3"):
        wait_for_writes(lab)
        wait_for("healing", lambda: len(stalls.reports(lab, "node1", "1")) == len(stalls.NODES), 200)
    restore(lab)


def test_the_osds_of_a_reboot_start_again_when_a_second_host_fails(lab):
    """The run is paused, so it still holds the lock, `noup` is set, and the monitor has not stopped yet."""
    argv = [sys.executable, "-m", "meshctl", f"--lab={lab.name}", "reboot", lab.topology, "--nodes=node2", "--yes"]
    with subprocess.Popen(argv, cwd=ROOT) as run:
        try:
            lab.ssh("node2", f'timeout 300 sh -c "while {OSD_RUNS}; do sleep 0.1; done"')
            run.send_signal(signal.SIGSTOP)
            with stalls.power_loss(lab, "node3"):
                wait_for_writes(lab)
                run.send_signal(signal.SIGCONT)
                assert run.wait(200 + PATIENCE)  # The run first tries to connect to node3 again.
                stalls.stall_so_far(lab, ["node1"])
        finally:
            run.kill()
    restore(lab)
