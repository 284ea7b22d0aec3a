"""A host is lost in three ways: its instances run elsewhere, one writer a disk, and the host returns by itself.

MESHCTL_TRIALS is the number of times for each way; the hosts take turns.
"""

import os
import time
from contextlib import contextmanager
from pathlib import Path

import pytest

from meshctl.lab.hosts.cgroups import host_cgroup
from tests.lab.bootstrap.settling import wait_until_healthy
from tests.lab.conftest import running_lab
from tests.lab.guests import runs, until
from tests.lab.healing.outages import NODES, STATE, others, restored, taken_over, without_power
from tests.life.checker import Checker
from tests.life.workload import running_workload

pytestmark = [pytest.mark.lab, pytest.mark.long]
TRIALS = int(os.environ.get("MESHCTL_TRIALS", "1"))
RUNNING = "grep -qs 'populated 1' /sys/fs/cgroup/lxc.payload.{}/cgroup.events"


@pytest.fixture(scope="module")
def workload(tmp_path_factory):
    for lab in running_lab(f"heal{os.getpid()}"):
        assert lab.bootstrap()["ok"]
        with running_workload(lab, tmp_path_factory.mktemp("workload")) as workload:
            for node in NODES:
                workload.launch(f"on-{node}", f"--target {node}")
            if lab.ssh("node1", "incus --version").startswith("7."):  # Incus 6.0.4 does not know this value.
                lab.ssh("node1", "incus config set on-node2 boot.autostart=last-state")
            yield workload


@pytest.fixture(scope="module")
def lab(workload):
    return workload.lab


@contextmanager
def hung(lab, node):
    """Every process stands still, while the kernel answers pings and takes connections."""
    freezer = host_cgroup(lab.name, node) / "cgroup.freeze"
    freezer.write_text("1")
    try:
        yield
    finally:
        freezer.write_text("0")


@contextmanager
def cut_off(lab, node):
    for other in others(node):
        lab.ok("lab", "cut", lab.topology, node, other)
    try:
        yield
        until(lab, node, f"! {RUNNING.format(f'on-{node}')}", 90)
    finally:
        for other in others(node):
            lab.ok("lab", "heal", lab.topology, node, other)


def check_file_system(lab, node):
    disk = f"incus/container_on-{node}"
    lab.ssh(node, f"incus stop on-{node}")
    lab.ssh(node, f"set -e; disk=$(rbd --id incus map {disk}); fsck.ext4 -fn $disk; rbd unmap $disk")
    lab.ssh(node, f"incus start on-{node}")


WAYS = (without_power, hung, cut_off)


@pytest.mark.parametrize("way", WAYS)
@pytest.mark.parametrize("trial", range(TRIALS))
def test_instances_run_elsewhere_and_return(lab, workload, way, trial):
    checker = Checker(workload)
    checker.check_guests()
    node = NODES[(trial + WAYS.index(way)) % len(NODES)]
    lab.ssh(node, f"ceph config-key rm meshctl/healing/{node}")  # or it flaps
    for other in others(node):
        lab.ssh(other, "ip route replace default via 172.31.0.254")  # as real hosts have: packets for it get no answer
        if node == "node1":  # whose OVN servers Incus takes when it starts
            lab.ssh(other, "systemctl restart incus && ss -Htnp dst 10.50.1.1:6641 | grep incusd")
    with way(lab, node):
        away = taken_over(lab, node)
        checker.check_fenced(node)
        checker.check_guests(may_restart=[f"on-{node}"], down=[node])
    began = time.monotonic()
    restored(lab, node)
    print(f"{way.__name__} {node}: runs again after {away:.0f} s, back after {time.monotonic() - began:.0f} s")
    check_file_system(lab, node)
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


def test_a_host_whose_daemons_hang_keeps_its_instances(lab):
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
            lab.ok("lab", change, lab.topology, node)
    until(lab, "node1", RUNNING.format("on-node1"), 300)
    assert runs(lab, "node1", "z-first")
    for node in NODES:
        until(lab, node, RUNNING.format(f"on-{node}"), 300)
    Checker(workload).check(may_restart=workload.guests)


def test_a_bootstrap_right_after_the_return_lets_the_host_come_back(lab):
    lab.ssh("node1", "ceph config-key rm meshctl/healing/node3")  # or it flaps
    lab.ssh("node1", "echo >>/etc/sysctl.d/90-meshctl.conf")  # with nothing to change it would take no lock
    with without_power(lab, "node3"):
        taken_over(lab, "node3")
    done = lab.call("bootstrap", lab.topology, "--yes")
    assert done.returncode == 0, done.stderr
    assert "node3 was lost and is returning" in done.stderr
    restored(lab, "node3")


def test_it_can_be_switched_off(lab, tmp_path):
    off = tmp_path / "off.yaml"
    off.write_text(f"{Path(lab.topology).read_text()}\nincus: {{healing: off}}\n")
    lab.ok("bootstrap", str(off), "--yes")
    lab.ssh("node2", "! systemctl is-active meshctl-healing && ! test -e /etc/systemd/system/meshctl-healing.service")
    assert lab.report("bootstrap", str(off), "--yes")["changed"] == 0
