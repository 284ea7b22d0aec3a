"""A crashed container or virtual machine comes back, and one that has stopped for another reason stays off."""

import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from meshctl.agent.instances import marks
from tests.lab.advice import doctor, follow, issues
from tests.lab.guests import SMALL, Guest, crash, instances, launch_containers, until, wait_for, wait_for_restart
from tests.lab.healing.crash_reports import JOURNAL, copies, reports
from tests.lab.steps import NODES, running_cluster

pytestmark = [pytest.mark.lab, pytest.mark.long]

HOST, BOTH = "node2", ("box", "vm")
BOOT = 600
"""The seconds that the emulated machine may need to boot on a busy machine."""
PATIENCE = 8
"""The seconds within which the guard would have recorded a crash."""


@pytest.fixture(scope="module")
def lab():
    yield from running_cluster("crash")


@pytest.fixture(scope="module", autouse=True)
def vm(lab):
    guest = Guest.launch(lab, "vm", f"{SMALL} --target {HOST}")
    launch_containers(lab, box=f"--target {HOST}")
    return guest


def start_afresh(lab):
    """Start both guests, without a record of earlier crashes."""
    for name in BOTH:
        lab.ssh("node1", f"incus config set {name} {marks.CRASHES}=forgotten")
        if instances(lab)[name][1] == "STOPPED":
            lab.ssh("node1", f"incus start {name}")


def assert_both_stay_off(lab):
    wait_for("both to stop", lambda: not copies(lab), 120)
    time.sleep(PATIENCE)
    assert not copies(lab)


def crash_both(lab):
    return {name: crash(lab, HOST, name) for name in BOTH}


def wait_for_both(lab, pids):
    for name, pid in pids.items():
        wait_for_restart(lab, HOST, name, pid)


def test_both_come_back_with_their_data_during_the_maintenance_of_another_host(lab, vm):
    before = vm.state(BOOT)
    with ThreadPoolExecutor() as pool:
        run = pool.submit(lab.ok, "evacuate", lab.topology, "node3", "--yes")
        until(lab, "node1", "incus cluster show node3 | grep -i 'status: evacuated'", 180)
        wait_for_both(lab, crash_both(lab))
        run.result()
    lab.ok("restore", lab.topology, "node3", "--yes")
    assert vm.state(BOOT).previous_boot == "crashed"
    vm.assert_lost_no_write(before)
    told = lab.ok("why", lab.topology)
    assert f"Instance box crashed on {HOST}: its init was killed by signal 9" in told
    assert f"Instance vm crashed on {HOST}: QEMU ended without a shutdown" in told
    assert f"Instance vm was restarted on {HOST} after its crash" in told
    assert [one["issue"] for one in doctor(lab, 60)["notes"]].count("instance-crashed") == 2


def test_guests_that_keep_crashing_are_given_up_and_block_no_maintenance(lab):
    """The previous test has used the first of their three restarts."""
    for _ in range(2):
        wait_for_both(lab, crash_both(lab))
    crash_both(lab)
    until(lab, HOST, f"test $({JOURNAL} | grep -c 'stays stopped after 3 restarts') = 2", 60)
    status = lab.call("status", lab.topology, "--timeout=60")
    assert status.returncode
    assert "box crashed, and stays stopped" in status.stdout
    lab.ok("evacuate", lab.topology, HOST, "--yes")
    lab.ok("restore", lab.topology, HOST, "--yes")
    assert not copies(lab)
    for one in (one for one in doctor(lab, 60)["issues"] if one["issue"] == "crashed-instance-down"):
        start, _, leave = one["fix"].partition("To leave")
        follow(lab, one["host"], start if one["evidence"].startswith("vm") else leave)
    assert copies(lab) == [("vm", HOST)]
    assert "crashed-instance-down" not in issues(lab, 60)


def test_a_guest_that_powers_itself_off_stays_off(lab, vm):
    start_afresh(lab)
    vm.state(BOOT)
    before = reports(lab)
    lab.there(HOST, "incus exec box -- /bin/busybox poweroff -f")
    lab.there(HOST, "(sleep 5; echo; echo touch /stop; sleep 5) | timeout 30 script -qc 'incus console vm' /dev/null")
    assert_both_stay_off(lab)
    assert reports(lab) == before


@pytest.mark.parametrize("arguments", ["box vm --timeout 120", "--all --force"])
def test_a_guest_that_its_owner_stops_stays_off(lab, vm, arguments):
    before = reports(lab)
    start_afresh(lab)
    if "--force" not in arguments:
        vm.state(BOOT)
    lab.ssh("node1", f"incus stop {arguments}")
    assert_both_stay_off(lab)
    assert reports(lab) == before


def test_a_profile_exempts_its_guests(lab):
    lab.ssh("node1", "incus profile set default boot.autorestart=false")
    start_afresh(lab)
    crash_both(lab)
    assert_both_stay_off(lab)
    until(lab, HOST, f"incus config get vm {marks.CRASHES} | grep closed", 60)
    until(lab, HOST, f"incus config get box {marks.CRASHES} | grep closed", 60)
    lab.ssh("node1", "incus profile unset default boot.autorestart")


def test_the_copies_that_the_search_for_strays_kills_stay_off(lab):
    start_afresh(lab)
    before = reports(lab)
    for name, node in copies(lab):
        other = f"SELECT MIN(id) FROM nodes WHERE name != '{node}'"  # noqa: S608
        lab.ssh(node, f"incus config set {name} boot.autostart=false")
        reassign = f"UPDATE instances SET node_id = ({other}) WHERE name = '{name}'"  # noqa: S608
        lab.ssh(node, "incus admin sql global -", given=reassign)
    assert_both_stay_off(lab)
    for node in NODES:
        until(lab, node, "incus admin waitready", 120)
    assert_both_stay_off(lab)
    assert reports(lab) == before
