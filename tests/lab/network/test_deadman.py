"""No change of the network locks anybody out: of hosts that lose their way to us, and of hosts that lose power."""

import os
import re
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from meshctl.lab.names import paths
from tests.lab.conftest import ROOT, Lab, running_lab

pytestmark = pytest.mark.lab

DEADLINE = 15
OURS = "/etc/systemd/network/05-meshctl-{}.network"
FILES = "cat /etc/systemd/network/*; ls -l /etc/systemd/network; ip -4 -o addr show | awk '{ print $2, $4 }'"
MESH = ("--yes", "--only", "nics", "wiring", "system", "links", "frr")
KERNEL = "ip -o link show | awk '{ print $2, $3, $5 }'; sysctl -a --pattern 'eth[12]/(forwarding|rp_filter)'"


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    yield from running_lab(f"dead-{os.getpid()}")


def state(lab: Lab, node: str) -> str:
    """Files with mode and time, addresses, flags and MTU, forwarding."""
    return lab.ssh(node, f"{FILES}; {KERNEL}")


@pytest.fixture(scope="module")
def cut_off(lab: Lab, breaking: str) -> tuple[str, subprocess.CompletedProcess[str]]:
    """Cut off the bare node2 with a bootstrap. Return the host's earlier state and the result of that bootstrap."""
    lab.ok("validate", breaking)
    lab.ok("bootstrap", lab.topology, "--only", "wiring", "--yes")  # leaves the NICs up that were down before
    return state(lab, "node2"), lab.call("bootstrap", breaking, "--yes")


def test_bare_host_that_is_cut_off_comes_back_as_it_was(lab: Lab, cut_off) -> None:
    before, done = cut_off
    assert done.returncode == 4
    check_message(done.stderr + done.stdout, f"removed {OURS.format('eth2')}, which had 172.31.0.254/30")
    assert state(lab, "node2") == before
    assert lab.ssh("node2", "systemctl list-timers 'meshctl-rollback*' --no-legend") == ""
    assert DEADLINE <= seconds_until(lab, "node2", r"Started meshctl-rollback-\w+\.service") < DEADLINE + 6


@pytest.mark.long
@pytest.mark.alone
@pytest.mark.usefixtures("cut_off")
def test_rollback_ends_soon_after_the_deadline(lab: Lab) -> None:
    """The script's duration depends on its share of the CPU and the disk, so this test needs a quiet machine."""
    assert DEADLINE <= seconds_until(lab, "node2", r"\.service: Deactivated successfully") < DEADLINE + 6


def seconds_until(lab: Lab, node: str, pattern: str) -> float:
    """Return the seconds from the start of the rollback timer to a line in the host's own journal."""
    lines = lab.ssh(node, "journalctl -b -o short-unix -u 'meshctl-rollback-*'").splitlines()
    began = next(line for line in lines if "Started meshctl-rollback" in line and ".timer" in line)
    ended = next(line for line in lines if re.search(pattern, line))
    return float(ended.split()[0]) - float(began.split()[0])


def check_message(said: str, line: str) -> None:
    assert re.search(r"links@node2: the network change was rolled back", said), said
    assert line in said
    assert "node2 is reachable again with its previous configuration" in said
    assert "Healthy roles: preflight" in said
    assert "Fix this, then resume with:" in said


def test_power_loss_before_the_confirmation(lab: Lab) -> None:
    """The controller is killed as soon as the new files are there, and node2 loses power at the same time."""
    before = lab.ssh("node2", FILES)
    disk = paths(lab.name).host("node2").upper
    pending, new = (Path(disk, path) for path in ("var/lib/meshctl/rollback/pending", OURS.format("eth1")[1:]))
    command = [sys.executable, "-m", "meshctl", f"--lab={lab.name}", "bootstrap", lab.topology, "--yes"]
    run = subprocess.Popen(command, cwd=ROOT, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    while not (pending.exists() and new.exists()):
        assert run.poll() is None
        time.sleep(0.005)
    run.send_signal(signal.SIGKILL)
    lab.ok("lab", "power-off", lab.topology, "node2")
    run.wait()
    assert pending.exists()
    assert new.exists()
    lab.ok("lab", "power-on", lab.topology, "node2")
    assert lab.ssh("node2", FILES) == before
    assert not pending.exists()
    assert "removed " + OURS.format("eth1") in lab.ssh("node2", "cat /var/lib/meshctl/rollback/report")


def test_good_run_leaves_nothing_behind_and_a_second_arms_nothing(lab: Lab) -> None:
    """Right after a killed run, whose unconfirmed changes elsewhere it has to take back first."""
    assert lab.report("bootstrap", lab.topology, *MESH)["ok"]
    for node in ("node1", "node2", "node3"):
        assert lab.ssh(node, "ls -d /var/lib/meshctl/rollback /run/meshctl-rollback 2>/dev/null; :") == ""
        assert "meshctl-rollback" not in lab.ssh(node, "systemctl list-units --all --no-legend")
        assert "meshctl-rollback" not in lab.ssh(node, "find /etc/systemd")
    armed = armings(lab)
    assert lab.report("bootstrap", lab.topology, *MESH)["changed"] == 0
    assert armings(lab) == armed


def armings(lab: Lab) -> list[str]:
    """How often each host's journal tells of a timer."""
    script = "journalctl -b -o cat -g 'Started meshctl-rollback.*timer' | wc -l"
    return [lab.ssh(node, script).strip() for node in ("node1", "node2", "node3")]


@pytest.mark.long
def test_working_host_that_is_cut_off_comes_back_as_it_was(lab: Lab, breaking: str) -> None:
    before = state(lab, "node2")
    done = lab.call("bootstrap", breaking, "--yes")
    assert done.returncode == 4
    check_message(done.stderr + done.stdout, f"restored {OURS.format('eth2')}, which had 172.31.0.254/30")
    assert state(lab, "node2") == before
    assert lab.report("bootstrap", lab.topology, *MESH)["ok"]  # with the right topology again
