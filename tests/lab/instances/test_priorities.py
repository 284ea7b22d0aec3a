"""A running cluster gets the daemons' priorities and the limit for live migrations, and no guest restarts for them.

A container host may not lower OOM scores, so `tests/kernel/test_busy_host.py` checks those.
"""

import pytest

from meshctl.roles.system import priorities
from meshctl.services.incus.virtualization import START_COMMANDS
from tests.lab.advice import wait_for_status
from tests.lab.guests import SMALL, Guest, launch_containers
from tests.lab.instances.qemu_monitor import QEMUS_LIMIT, migration_limit, monitor_option
from tests.lab.steps import running_cluster

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.stages]

SHARE_OF_10_GBIT = 875_000_000


@pytest.fixture(scope="module")
def lab():
    yield from running_cluster("priority")


@pytest.fixture(scope="module")
def machine(lab):
    """A machine that was started before the profile had the limit."""
    lab.ssh("node1", f"incus profile unset default {START_COMMANDS}")
    return Guest.launch(lab, "vm", f"{SMALL} {monitor_option('vm')} --target node2")


def slice_of(lab, program):
    return lab.ssh("node1", f"ps -o slice= -p $(pgrep --oldest -x {program})").strip()


def test_the_daemons_that_a_bootstrap_starts_have_priority(lab):
    for program in ("ceph-osd", "ceph-mon"):
        assert slice_of(lab, program) == priorities.SLICE, program
    assert slice_of(lab, "incusd") == "system.slice"


def test_a_running_machine_gets_the_limit_when_it_moves(lab, machine):
    launch_containers(lab, beside="--target node1")
    before = machine.state()
    lab.bootstrap()
    assert lab.bootstrap()["changed"] == 0
    assert migration_limit(lab, "node2", machine.name) == QEMUS_LIMIT
    lab.ssh("node2", f"incus move -q {machine.name} --target node3")
    assert migration_limit(lab, "node3", machine.name) == SHARE_OF_10_GBIT
    machine.assert_kept_running(before)


def test_a_running_daemon_enters_the_slice_at_its_next_start(lab):
    restart = "systemctl reset-failed 'ceph-osd@*' && systemctl restart 'ceph-osd@*'"
    lab.ssh("node1", f"rm /etc/systemd/system/*/meshctl-priority.conf && systemctl daemon-reload && {restart}")
    wait_for_status(lab)
    pid = lab.ssh("node1", "pgrep -x ceph-osd")
    lab.bootstrap()
    assert lab.ssh("node1", "pgrep -x ceph-osd") == pid
    assert slice_of(lab, "ceph-osd") == r"system-ceph\x2dosd.slice"
    lab.ok("reboot", lab.topology, "node1", "--yes")
    for program in ("ceph-osd", "ceph-mon", "ovn-controller", "ovn-northd", "ovs-vswitchd", "ospfd"):
        assert slice_of(lab, program) == priorities.SLICE, program
    assert "ordering cycle" not in lab.ssh("node1", "journalctl -q _PID=1")
    wait_for_status(lab)
