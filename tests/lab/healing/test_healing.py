"""A host loses power or freezes. Its instances run elsewhere, each disk has one writer, and it returns by itself.

MESHCTL_TRIALS is the number of times for each way; the hosts take turns. test_vm_survival.py cuts a host off.
"""

import os
import time
from contextlib import contextmanager

import pytest

from tests.lab.advice import status
from tests.lab.bootstrap.settling import wait_until_healthy
from tests.lab.guests import delete_all, launch_containers, runs, until, wait_for
from tests.lab.healing.outages import STATE, add_default_routes, check_file_system, forget_losses, restored, taken_over
from tests.lab.steps import NODES, TRIANGLE_TEXT, apply, frozen, hardware, others, running_cluster, without_power
from tests.life.checker import Checker
from tests.life.workload import running_workload

pytestmark = [pytest.mark.lab, pytest.mark.long]
TRIALS = int(os.environ.get("MESHCTL_TRIALS", "1"))
RUNNING = "grep -qs 'populated 1' /sys/fs/cgroup/lxc.payload.{}/cgroup.events"
DAEMONS = ("healing", "ceph-failover", "instances", "strays", "gateway-watch", "frr-routes")
UNITS = " ".join(f"meshctl-{name}" for name in DAEMONS)
HOOK = "#!/bin/sh\ntimeout 200 sh -c 'while [ -e /run/hang ]; do sleep 1; done'\nexit 0\n"
PATIENT = "/run/systemd/system/meshctl-healing.service.d"
WATCHING = "grep -q watching /run/meshctl-healing/state"


@pytest.fixture(scope="module")
def lab():
    yield from running_cluster("heal")


@pytest.fixture(scope="module")
def workload(lab, tmp_path_factory):
    with running_workload(lab, tmp_path_factory.mktemp("workload")) as workload:
        for node in NODES:
            workload.launch(f"on-{node}", f"--target {node}")
        lab.ssh("node1", "incus config set on-node2 boot.autostart=last-state")
        yield workload


class TestObstacles:
    """Healing works despite a frozen agent, a hanging start and an unready host. The tests continue one another."""

    @pytest.fixture(scope="class", autouse=True)
    @classmethod
    def containers(cls, lab):
        for node in NODES:
            lab.ssh(node, "cat >/usr/local/bin/hang && chmod +x /usr/local/bin/hang", given=HOOK)
        hanging = "--target node3 -c raw.lxc=lxc.hook.pre-start=/usr/local/bin/hang"
        launch_containers(lab, ahead=hanging, second="--target node3", third="--target node3")
        yield
        wait_until_healthy(lab, 400)
        lab.ssh("node1", f"rm -rf {PATIENT} && systemctl daemon-reload && systemctl restart meshctl-healing")
        delete_all(lab)
        until(lab, "node1", WATCHING, 60)

    def test_status_reports_the_old_state_of_a_frozen_agent(self, lab):
        """The watchdog gets ten minutes, so that the next test cannot pass through a restart."""
        lab.ssh("node1", f"mkdir -p {PATIENT} && cat >{PATIENT}/patient.conf", given="[Service]\nWatchdogSec=600\n")
        lab.ssh("node1", "systemctl daemon-reload && systemctl restart meshctl-healing")
        until(lab, "node1", WATCHING, 60)
        lab.ssh("node1", "systemctl kill --signal=STOP meshctl-healing && sleep 16")
        report = status(lab, "--timeout=30")
        assert report["state"] == "degraded"
        assert "its last state (watching) is out of date" in str(report)

    def test_the_second_agent_heals_on_the_ready_host_while_one_start_hangs(self, lab):
        lab.ssh("node1", "mv /etc/ceph/ceph.client.incus.keyring /root")
        until(lab, "node1", "incus cluster get node1 user.meshctl.host | grep ready=0 || ! sleep 4", 200)
        lab.ssh("node2", "touch /run/hang")
        with without_power(lab, "node3"):
            wait_for("the other containers", lambda: all(runs(lab, "node2", one) for one in ("second", "third")), 150)
            until(lab, "node2", "pgrep -x hang", 60)
            assert not runs(lab, "node2", "ahead")
            lab.ssh("node1", "mv /root/ceph.client.incus.keyring /etc/ceph")
            lab.ssh("node1", "systemctl kill --signal=CONT meshctl-healing")
            lab.ssh("node2", "sleep 10 && rm /run/hang")
            wait_for("the hanging start to end", lambda: runs(lab, "node2", "ahead"), 60)
            log = lab.ssh("node1", "journalctl -u meshctl-healing")
            assert "from node3" not in log, "the woken agent has acted too"
        until(lab, "node3", f"{WATCHING} || ! sleep 4", 400)
        assert "user.meshctl.healer" not in lab.ssh("node1", "incus cluster list -f yaml")

    def test_systemd_has_replaced_no_working_daemon(self, lab):
        assert lab.ssh("node2", f"systemctl show -P NRestarts {UNITS}").split() == ["0"] * len(DAEMONS)


@contextmanager
def power_loss(lab, node):
    """Keep a host switched off, and run a bootstrap right after its boot, which must let the host return first."""
    lab.ssh(others(node)[0], "echo >>/etc/sysctl.d/90-meshctl.conf")  # With nothing to change, it would take no lock.
    with without_power(lab, node):
        yield
    done = lab.call("bootstrap", lab.topology, "--yes")
    assert done.returncode == 0, done.stderr
    assert f"{node} was lost and is returning" in done.stderr


WAYS = (power_loss, frozen)


@pytest.mark.parametrize("way", WAYS)
@pytest.mark.parametrize("trial", range(TRIALS))
def test_instances_run_elsewhere_and_return(lab, workload, way, trial):
    checker = Checker(workload)
    checker.check_guests()
    node = NODES[(trial + WAYS.index(way)) % len(NODES)]
    forget_losses(lab)
    add_default_routes(lab, others(node))
    if node == "node1":  # whose OVN servers Incus takes when it starts
        for other in others(node):
            lab.ssh(other, "systemctl restart incus && ss -Htnp dst 10.50.1.1:6641 | grep incusd")
    with way(lab, node):
        away = taken_over(lab, node)
        checker.check_fenced(node)
        checker.check_guests(may_restart=[f"on-{node}"], down=[node])
    began = time.monotonic()
    restored(lab, node)
    print(f"{way.__name__} {node}: runs again after {away:.0f} s, back after {time.monotonic() - began:.0f} s")
    check_file_system(lab, node, f"on-{node}")
    assert "meshctl-healing" not in lab.ssh(others(node)[0], "nft list tables")
    checker.check(may_restart=[f"on-{node}"])


def test_a_host_that_flaps_stays_out_until_it_is_restored(lab, workload):
    workload.launch("local", "--target node3 -s local")
    workload.launch("pinned", "--target node3 -c cluster.evacuate=stop")
    earlier = f'{{"losses": [{time.time() - 7200}, {time.time() - 3600}]}}'
    lab.ssh("node1", "ceph config-key set meshctl/healing/node3 -i -", given=earlier)
    with without_power(lab, "node3"):
        taken_over(lab, "node3")
    until(lab, "node3", f"{STATE} | grep flapping", 200)
    assert lab.ssh("node1", "incus list -f csv -c nL | grep ,node3").split() == ["local,node3", "pinned,node3"]
    assert "flapping-host" in lab.call("doctor", lab.topology, "--timeout", "30").stdout
    lab.ok("restore", lab.topology, "node3", "--yes")
    assert all(runs(lab, "node3", name) for name in ("on-node3", "local", "pinned"))
    until(lab, "node3", f"{STATE} | grep watching", 30)
    Checker(workload).check_guests(may_restart=["on-node3"])


def test_why_names_the_evidence_for_a_marking(lab):
    story = " ".join(lab.ok("why", lab.topology, "-v", timeout=300).split())
    assert "on node3 as down, because node1, node2 have no route to it" in story


def test_a_host_whose_daemons_hang_keeps_its_instances(lab, workload):
    """Incus and its OSD are silent, but the host runs."""
    signal = "systemctl kill --kill-who=main incus.service 'ceph-osd@*' --signal="
    lab.ssh("node2", f"systemctl stop meshctl-observer; {signal}STOP")
    try:
        time.sleep(100)  # twice as long as a takeover would need
        assert [one for one in NODES if runs(lab, one, "on-node2")] == ["node2"]
        assert "10.50.1.2:0/0" not in lab.ssh("node1", "ceph osd blocklist ls")
    finally:
        lab.ssh("node2", f"{signal}CONT; systemctl start meshctl-observer")
    wait_until_healthy(lab, 180)


def test_after_a_loss_of_all_power_instances_start_where_they_were_in_their_order(lab, workload):
    workload.launch("z-first", "--target node1 -c boot.autostart.priority=9")
    for change in ("power-off", "power-on"):
        for node in NODES:
            hardware(lab, change, node)
    until(lab, "node1", RUNNING.format("on-node1"), 300)
    assert runs(lab, "node1", "z-first")
    for node in NODES:
        until(lab, node, RUNNING.format(f"on-{node}"), 300)
    Checker(workload).check(may_restart=workload.guests)


def test_it_can_be_switched_off(lab):
    apply(lab, f"{TRIANGLE_TEXT}incus: {{healing: off}}\n")
    lab.ssh("node2", "! systemctl is-active meshctl-healing && ! test -e /etc/systemd/system/meshctl-healing.service")
    assert lab.bootstrap()["changed"] == 0
