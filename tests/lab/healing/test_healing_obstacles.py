"""Frozen daemons are replaced, and healing works despite a frozen agent, a hanging start and an unready host."""

import json
import os

import pytest

from tests.lab import stalls
from tests.lab.conftest import running_lab
from tests.lab.guests import launch_containers, runs, until, wait_for

pytestmark = [pytest.mark.lab, pytest.mark.long]

DAEMONS = ("healing", "ceph-failover", "instances", "strays", "gateway-watch", "frr-routes")
UNITS = " ".join(f"meshctl-{name}" for name in DAEMONS)
HOOK = "#!/bin/sh\ntimeout 200 sh -c 'while [ -e /run/hang ]; do sleep 1; done'\nexit 0\n"
PATIENT = "/run/systemd/system/meshctl-healing.service.d"
WATCHING = "grep -q watching /run/meshctl-healing/state"


@pytest.fixture(scope="module")
def lab():
    for lab in running_lab(f"obstacle{os.getpid()}"):
        lab.bootstrap()
        for node in stalls.NODES:
            lab.ssh(node, "cat >/usr/local/bin/hang && chmod +x /usr/local/bin/hang", given=HOOK)
        hanging = "--target node3 -c raw.lxc=lxc.hook.pre-start=/usr/local/bin/hang"
        launch_containers(lab, ahead=hanging, second="--target node3", third="--target node3")
        yield lab


def restarts(lab, node):
    return lab.ssh(node, f"systemctl show -P NRestarts {UNITS}").split()


def test_systemd_replaces_each_frozen_daemon_and_no_other(lab):
    lab.ssh("node3", f"systemctl kill --signal=STOP {UNITS}")
    wait_for("all restarts", lambda: restarts(lab, "node3") == ["1"] * len(DAEMONS), 120)
    until(lab, "node3", WATCHING, 60)
    assert restarts(lab, "node2") == ["0"] * len(DAEMONS)
    assert runs(lab, "node3", "second")


def test_status_reports_the_old_state_of_a_frozen_agent(lab):
    """The watchdog gets ten minutes, so that the next test cannot pass through a restart."""
    lab.ssh("node1", f"mkdir -p {PATIENT} && cat >{PATIENT}/patient.conf", given="[Service]\nWatchdogSec=600\n")
    lab.ssh("node1", "systemctl daemon-reload && systemctl restart meshctl-healing")
    until(lab, "node1", WATCHING, 60)
    lab.ssh("node1", "systemctl kill --signal=STOP meshctl-healing && sleep 16")
    done = lab.call("-ojson", "status", lab.topology, "--timeout=30")
    assert json.loads(done.stdout)["state"] == "degraded"
    assert "its last state (watching) is out of date" in done.stdout


def test_the_second_agent_heals_on_the_ready_host_while_one_start_hangs(lab):
    lab.ssh("node1", "mv /etc/ceph/ceph.client.incus.keyring /root")
    until(lab, "node1", "incus cluster get node1 user.meshctl.host | grep ready=0 || ! sleep 4", 200)
    lab.ssh("node2", "touch /run/hang")
    with stalls.power_loss(lab, "node3"):
        wait_for("the two other containers", lambda: runs(lab, "node2", "second") and runs(lab, "node2", "third"), 150)
        until(lab, "node2", "pgrep -x hang", 60)
        assert not runs(lab, "node2", "ahead")
        lab.ssh("node1", "mv /root/ceph.client.incus.keyring /etc/ceph; systemctl kill --signal=CONT meshctl-healing")
        lab.ssh("node2", "sleep 10 && rm /run/hang")
        wait_for("the hanging start to end", lambda: runs(lab, "node2", "ahead"), 60)
        assert "from node3" not in lab.ssh("node1", "journalctl -u meshctl-healing"), "the woken agent has acted too"
    until(lab, "node3", f"{WATCHING} || ! sleep 4", 400)
    assert "user.meshctl.healer" not in lab.ssh("node1", "incus cluster list -f yaml")
