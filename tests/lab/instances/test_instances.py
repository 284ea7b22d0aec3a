"""Live migrations that the owner starts, and maintenance, which decides for each instance and counts memory.

All tests share one cluster. The tests of a class also share their instances, which are deleted after the class.
"""

import json
import re
import signal
import time
from pathlib import Path

import pytest

from meshctl.agent.guard.migrations import STALLED
from meshctl.roles.system import priorities
from meshctl.services.incus.virtualization import START_COMMANDS
from tests.lab.advice import doctor, follow, wait_for_status
from tests.lab.conftest import ROOT, Lab
from tests.lab.guests import SMALL, Guest, delete_all, instances, launch_containers, sabotaged, until, wait_for
from tests.lab.instances.migrations import FAIL, assert_recovers_from_a_failed_move, launch_machine
from tests.lab.instances.qemu_monitor import QEMUS_LIMIT, migration_limit, monitor_option
from tests.lab.steps import process, write_triangle

pytestmark = [pytest.mark.lab, pytest.mark.long]

HERE = "--target node3"
HANG = "os.system('timeout 120 python3 /root/hang_qemu.py {} </dev/null >/dev/null 2>&1 &')"
SIGNAL = "pkill -{} -f qemu-system.*-incomin[g]"
HANG_PROGRAM = Path(__file__).with_name("hang_qemu.py").read_text()
SHARE_OF_10_GBIT = 875_000_000


@pytest.fixture(scope="class")
def lab(cluster):
    yield cluster
    cluster.ok("restore", cluster.topology, "node3", "--yes")
    delete_all(cluster)


def slice_of(lab, program):
    return lab.ssh("node3", f"ps -o slice= -p $(pgrep --oldest -x {program})").strip()


@pytest.mark.stages
class TestReboot:
    """A container host may not lower OOM scores, so `tests/kernel/test_busy_host.py` checks those."""

    def test_the_daemons_that_a_bootstrap_starts_have_priority(self, lab):
        for program in ("ceph-osd", "ceph-mon"):
            assert slice_of(lab, program) == priorities.SLICE, program
        assert slice_of(lab, "incusd") == "system.slice"

    def test_a_running_daemon_is_not_restarted_for_its_priority(self, lab):
        restart = "systemctl reset-failed 'ceph-osd@*' && systemctl restart 'ceph-osd@*'"
        lab.ssh("node3", f"rm /etc/systemd/system/*/meshctl-priority.conf && systemctl daemon-reload && {restart}")
        wait_for_status(lab)
        pid = lab.ssh("node3", "pgrep -x ceph-osd")
        lab.bootstrap()
        assert lab.ssh("node3", "pgrep -x ceph-osd") == pid
        assert slice_of(lab, "ceph-osd") == r"system-ceph\x2dosd.slice"

    def test_an_interrupted_reboot_continues_without_moving_anything_back(self, lab, tmp_path):
        launch_containers(lab, **{f"c{number}": HERE for number in range(8)})
        with process(lab, "reboot", lab.topology, "--nodes", "node3", "--yes") as first:
            wait_for("a move", lambda: any(host != "node3" for host, _ in instances(lab).values()), 200)
            first.send_signal(signal.SIGKILL)
            first.wait(30)
        wait_for("the movers", lambda: {status for _, status in instances(lab).values()} == {"RUNNING"}, 120)
        away = [name for name, (host, _) in instances(lab).items() if host != "node3"]
        log = tmp_path / "log"
        lab.ok("--log-file", str(log), "reboot", lab.topology, "--nodes", "node3", "--yes")
        reasons = (json.loads(line).get("reason", "-") for line in log.read_text().splitlines())
        moves = [reason for reason in reasons if reason.split()[0] in away]
        assert sorted(moves) == [f"{name} restarts on node3" for name in sorted(away)]
        assert set(instances(lab).values()) == {("node3", "RUNNING")}

    def test_the_daemons_enter_the_slice_at_the_reboot(self, lab):
        for program in ("ceph-osd", "ceph-mon", "ovn-controller", "ovn-northd", "ovs-vswitchd", "ospfd"):
            assert slice_of(lab, program) == priorities.SLICE, program
        assert "ordering cycle" not in lab.ssh("node3", "journalctl -q _PID=1")
        wait_for_status(lab)


@pytest.fixture(scope="class")
def guest(lab):
    lab.ssh("node2", "cat >/root/hang_qemu.py", given=HANG_PROGRAM)
    machine = launch_machine(lab)
    yield machine
    machine.delete()


def move(lab, target):
    lab.ssh("node1", f"timeout 120 incus move -q vm --target {target}")


def hang_at_the_end(lab, seconds):
    """The target has received the whole guest and hangs, and the source has ended its own copy."""
    with sabotaged(lab, ["node2"], HANG.format("end")):
        assert lab.there("node1", f"timeout {seconds} incus move -q vm --target node2").returncode == 124
    assert lab.there("node1", "pgrep qemu-system").returncode == 1


@pytest.mark.stages
class TestLiveMigrations:
    """The last test checks the machine's configuration volume, which keeps the damage of any earlier migration."""

    @pytest.mark.parametrize("action", [FAIL, HANG.format("midway")], ids=["fails", "stalls"])
    def test_a_move_that_fails_is_cancelled_and_the_guest_answers(self, lab, guest, action):
        assert_recovers_from_a_failed_move(lab, guest, action)
        move(lab, "node1")

    def test_a_target_that_hangs_at_the_end_is_awaited_or_killed_as_the_manual_says(self, lab, guest):
        before = guest.state()
        hang_at_the_end(lab, STALLED + 20)
        lab.ssh("node2", SIGNAL.format("CONT"))
        wait_for("the end of the move", lambda: guest.host() == "node2", 60)
        guest.assert_kept_running(before)
        move(lab, "node1")
        before = guest.state()
        hang_at_the_end(lab, 30)
        lab.ssh("node2", SIGNAL.format("KILL"))
        until(lab, "node1", "! incus operation list -f csv | grep RUNNING", 60)
        lab.ssh("node1", "timeout 120 incus start vm")
        assert guest.state().boot_id != before.boot_id
        guest.assert_lost_no_write(before)

    def test_ten_moves_in_a_row_leave_the_volume_clean(self, lab, guest):
        before, began = guest.state(), time.monotonic()
        lab.ssh("node1", "for n in 3 1 2 1 3 2 3 1 3 2; do timeout 120 incus move -q vm --target node$n || exit; done")
        print(f"ten live migrations took {time.monotonic() - began:.0f} s")
        guest.assert_kept_running(before)
        # Incus unmounts the volume lazily, so the guard can still have it open when Incus unmaps the device.
        volume = "/var/lib/incus/storage-pools/remote/virtual-machines/vm"
        keep_open = f"cd {volume}; while mountpoint -q {volume}; do sleep 0.1; done; sleep 2"
        lab.ssh("node2", f"setsid sh -c '{keep_open}' </dev/null >/dev/null 2>&1 &")
        guest.assert_clean_volume()


def findings(lab, issue):
    report = doctor(lab, 30)
    return [one for one in (*report["issues"], *report["notes"]) if one["issue"] == issue]


def run_first_command(lab, advice):
    """Run the first command of Incus that the advice quotes."""
    lab.ssh("node1", re.search("`(incus [^`]+)`", advice)[1])


@pytest.fixture(scope="class")
def machine(lab):
    """Start a machine as an earlier release did: without live migration, and before the profile had the limit."""
    lab.ssh("node1", f"incus profile unset default {START_COMMANDS}")
    options = f"{SMALL} {monitor_option('vm')} -c migration.stateful=false --target node2"
    return Guest.launch(lab, "vm", options, devices=["tpm tpm"])


@pytest.mark.stages
class TestExistingMachine:
    def test_doctor_lists_it_with_the_command_that_lets_it_move_live(self, lab, machine):
        machine.state()
        (note,) = findings(lab, "vm-restarts")
        run_first_command(lab, note["fix"])
        assert (machine.state().previous_boot, findings(lab, "vm-restarts")) == ("clean", [])

    def test_it_gets_the_limit_for_migrations_when_it_moves(self, lab, machine):
        launch_containers(lab, beside="--target node1")
        before = machine.state()
        lab.bootstrap()
        assert lab.bootstrap()["changed"] == 0
        assert migration_limit(lab, "node2", "vm") == QEMUS_LIMIT
        move(lab, "node3")
        assert migration_limit(lab, "node3", "vm") == SHARE_OF_10_GBIT
        machine.assert_kept_running(before)
        lab.ssh("node1", "incus delete -f beside")

    def test_each_instance_is_handled_by_itself_and_none_blocks_the_host(self, lab, machine):
        launch_containers(lab, web=HERE, local=f"{HERE} -s local", exported=HERE, bound=HERE, misled=HERE)
        launch_containers(lab, stubborn=f"{HERE} -c boot.host_shutdown_timeout=2")
        lab.ssh("node1", "incus file create stubborn/stubborn && incus restart -f stubborn")
        lab.ssh("node1", "incus query --wait -X POST -d '{}' /1.0/instances/exported/backups")
        lab.ssh("node3", "mkdir -p /srv/bound /srv/misled && incus config set misled cluster.evacuate=migrate")
        for name in ("bound", "misled"):
            lab.ssh("node3", f"incus config device add {name} data disk source=/srv/{name} path=/data")
        before = machine.state()

        report = lab.report("evacuate", lab.topology, "node3", "--yes")
        actions = {one["instance"]: one["action"] for one in report["instances"]}
        restarts = dict.fromkeys(("web", "stubborn", "misled"), "restart")
        assert actions == {"vm": "live", "local": "copy", "exported": "stop", "bound": "stop", **restarts}
        waiting = {name for name, (host, _) in instances(lab).items() if host == "node3"}
        assert waiting == {"exported", "bound", "misled"}
        assert {status for name, (_, status) in instances(lab).items() if name not in waiting} == {"RUNNING"}
        notes = {note.split()[0]: note for note in report["notes"]}
        assert "was killed" in notes["stubborn"]
        assert "/srv/misled" in notes["misled"]
        machine.assert_kept_running(before)

        lab.ssh("node3", "rmdir /srv/bound")
        report = lab.report("restore", lab.topology, "node3", "--yes")
        assert instances(lab) == {name: ("node3", "STOPPED" if name == "bound" else "RUNNING") for name in actions}
        machine.assert_kept_running(before)
        (finding,) = findings(lab, "instance-not-started")
        lab.ssh("node3", "mkdir /srv/bound")
        run_first_command(lab, finding["fix"])
        run_first_command(lab, notes["exported"])
        run_first_command(lab, notes["stubborn"])
        assert lab.ssh("node1", "incus query /1.0/instances/exported/backups").strip() in {"", "[]"}
        assert findings(lab, "instance-not-started") == []
        lab.ssh("node1", "incus delete -f web local exported bound misled stubborn")

    def test_an_evacuation_is_given_up_for_a_machine_that_cannot_move_live(self, lab, machine):
        launch_containers(lab, web=HERE, pinned=f"{HERE} -c cluster.evacuate=stop")
        before = machine.state()
        with sabotaged(lab, ["node1", "node2"], FAIL):
            done = lab.call("evacuate", lab.topology, "node3", "--yes")
        assert (done.returncode, "no memory today" in done.stdout) == (4, True), done.stdout
        machine.assert_kept_running(before)
        seen = instances(lab)
        assert (seen["vm"], seen["pinned"], seen["web"][1]) == (("node3", "RUNNING"), ("node3", "RUNNING"), "RUNNING")
        assert findings(lab, "instances-away")
        lab.ok("restore", lab.topology, "node3", "--yes")
        assert set(instances(lab).values()) == {("node3", "RUNNING")}
        machine.assert_clean_volume()

    def test_the_command_of_the_manual_gives_it_a_limit_of_its_own(self, lab, machine):
        page = (ROOT / "docs/how-to/virtual-machines.md").read_text()
        setting, limit = re.search(rf"incus config set db ({START_COMMANDS}=.*: (\d+).*)", page).groups()
        lab.ssh("node1", f"incus config set vm {setting} && incus start vm")
        assert migration_limit(lab, machine.host(), "vm") == int(limit)


def drain_and_restore(lab):
    told = lab.ok("evacuate", lab.topology, "node3", "--yes")
    lab.ok("restore", lab.topology, "node3", "--yes")
    return " ".join(told.split())


def test_a_stateful_stop_shuts_a_machine_down_until_the_doctors_advice_lets_it_suspend(lab):
    # On Ceph, the advice grows a mounted ext4. That needs CAP_SYS_RESOURCE, which the lab's machine may lack.
    options = f"{SMALL} -s local -c cluster.evacuate=stateful-stop -d root,size.state=200MiB {HERE}"
    guest = Guest.launch(lab, "vm", options)
    before = guest.state()
    told = drain_and_restore(lab)
    after = Guest.reach(lab, "vm").state()
    assert (after.boot_id != before.boot_id, after.previous_boot) == (True, "clean")
    assert "size.state" in told
    (note,) = findings(lab, "state-not-saved")
    follow(lab, "node1", note["fix"])
    before = Guest.reach(lab, "vm").state()
    assert "size.state" not in drain_and_restore(lab)
    Guest.reach(lab, "vm").assert_kept_running(before)


def occupy(lab, name, memory, options=""):
    """Start an empty virtual machine, which counts with its limit, and pause it to save the processor."""
    create = f"incus create -q --empty --vm {name} -d root,size=32MiB -c limits.memory={memory} {options}"
    lab.ssh("node1", f"{create} -c security.secureboot=false </dev/null && incus start {name} && incus pause {name}")


def test_memory_decides_placement_the_margin_and_refusals(lab, tmp_path):
    total = int(lab.ssh("node1", "grep MemTotal /proc/meminfo").split()[1]) >> 10
    section = f"incus: {{reserved_memory: {total - 4096}MiB, keep_apart: [[ns1, ns2]]}}\n"
    tight = Lab(lab.name, write_triangle(tmp_path, section))
    launch_containers(lab, a="--target node2", b="--target node2")
    occupy(lab, "big1", "3GiB", "--target node1")
    occupy(lab, "big3", "3GiB", "--target node3")
    occupy(lab, "big2", "2GiB")
    launch_containers(lab, ns1="--target node2")
    assert instances(lab)["big2"][0] == "node2", "which has most instances, and most memory"
    margin = json.loads(lab.call("-o", "json", "plan", tight.topology).stdout)["margin"]
    assert margin["before"].split(",")[0] == "it survives the loss of any one host"
    assert margin["after"].split(",")[0] == "it has no host to spare"
    tight.bootstrap()
    try:
        launch_containers(lab, ns2="")
        assert instances(lab)["ns2"][0] != "node2"
        assert {one["host"] for one in findings(tight, "memory-shortfall")} == {"node1", "node2", "node3"}
        before = instances(lab)
        for command in (("evacuate", tight.topology, "node3"), ("reboot", tight.topology)):
            done = lab.call("-o", "json", *command, "--yes")
            assert done.returncode == 6
            assert "refused" in {one["action"] for one in json.loads(done.stdout)["instances"]}
        assert instances(lab) == before
        lab.ssh("node1", "incus stop ns2 && incus move -q ns2 --target node2 && incus start ns2")
        run_first_command(lab, findings(tight, "not-kept-apart")[0]["fix"])
        assert findings(tight, "not-kept-apart") == []
        fix = findings(tight, "memory-shortfall")[0]["fix"]
        for name in ("big1", "big2", "big3"):
            run_first_command(lab, fix.replace("NAME", name))
        assert findings(tight, "memory-shortfall") == []
    finally:
        lab.bootstrap()


def test_a_host_without_kvm_is_a_note_and_gets_no_machine(lab):
    lab.ssh("node2", "rm /dev/kvm && systemctl restart incus meshctl-instances")
    try:
        assert any("but virtual machines cannot" in note for note in lab.bootstrap()["notes"])
        assert [one["host"] for one in findings(lab, "no-virtual-machines")] == ["node2"]
        assert lab.report("status", lab.topology, "--timeout", "30")["state"] == "healthy"
        lab.ssh("node1", "for n in 1 2 3; do incus create -q --empty --vm e$n -d root,size=32MiB; done")
        assert "node2" not in {host for host, _ in instances(lab).values()}
    finally:
        lab.ssh("node2", "touch /dev/kvm")
    lab.bootstrap()
    assert "qemu" in lab.ssh("node2", "incus info | grep ' driver:'")
