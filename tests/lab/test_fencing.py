"""A host that is cut off and hung goes on with an instance that another host has taken over: only one may write."""

import os
import time

import pytest

from tests.lab.conftest import ROOT, Lab, running_lab
from tests.life.checker import Checker
from tests.life.workload import running_workload

pytestmark = [pytest.mark.lab, pytest.mark.long]

IMAGE = (ROOT / "roles/smoke/image.sh").read_text()
CABLES = (("node1", "node2"), ("node2", "node3"))
DISK = "incus/container_writer"
CLIENT = "/run/rbd/incus%container_writer/daemon"
"""The process that stands for the kernel's client (meshctl/lab/image/rbd.sh)."""
FSCK = f"set -e; disk=$(rbd --id incus map {DISK}); fsck.ext4 -fn $disk; rbd unmap $disk"


@pytest.fixture(scope="module")
def workload(tmp_path_factory):
    for lab in running_lab(f"fence{os.getpid()}"):
        assert lab.bootstrap()["ok"]
        for node in ("node1", "node2", "node3"):  # the locks alone, and Incus' own healing
            lab.ssh(node, "systemctl kill --signal=STOP meshctl-healing")
        with running_workload(lab, tmp_path_factory.mktemp("workload")) as workload:
            yield workload


def until(lab: Lab, node: str, command: str, seconds: float) -> None:
    """Wait until a command on a host succeeds."""
    deadline = time.monotonic() + seconds
    while (done := lab.there(node, command)).returncode:
        assert time.monotonic() < deadline, f"{command}: {done.stdout}{done.stderr}"
        time.sleep(1)


def test_late_writes_are_refused_and_the_old_copy_ends(workload):
    lab, checker = workload.lab, Checker(workload)
    lab.ssh("node1", "incus config set cluster.offline_threshold=11 cluster.healing_threshold=20")
    workload.launch("writer", "--target node2")
    checker.check_guests()
    lab.ssh("node2", f"kill -STOP $(cat {CLIENT})")  # with writes on their way
    for ends in CABLES:
        lab.ok("lab", "cut", lab.topology, *ends)
    until(lab, "node1", "incus list -f csv -c sL writer | grep -E 'RUNNING,node[13]'", 400)
    checker.check_guests(may_restart=["writer"], down=["node2"])

    for ends in CABLES:
        lab.ok("lab", "heal", lab.topology, *ends)
    lab.ssh("node2", f"kill -CONT $(cat {CLIENT})")
    until(lab, "node2", "! grep -s 'populated 1' /sys/fs/cgroup/lxc.payload.writer/cgroup.events", 120)
    until(lab, "node2", "! rbd showmapped | grep writer", 60)
    assert lab.ssh("node1", f"rbd --id incus status {DISK}").count("watcher=") == 1
    checker.check_guests()

    lab.ok("restore", lab.topology, "node2", "--yes")
    lab.ssh("node1", "incus stop -f writer")
    until(lab, "node1", f"rbd --id incus status {DISK} | grep 'Watchers: none'", 30)
    assert "errors" not in lab.ssh("node1", FSCK).lower()
