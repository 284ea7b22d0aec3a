"""Live migrations that the owner starts, and maintenance, which decides for each instance and counts memory.

Each test deletes its instances, so all share one cluster.
"""

import json
import re
import signal
import time
from pathlib import Path

import pytest

from meshctl.agent.guard.migrations import STALLED
from tests.lab.conftest import ROOT
from tests.lab.guests import SMALL, Guest, delete_all, instances, launch_containers, sabotaged, until, wait_for
from tests.lab.instances.migrations import FAIL, assert_recovers_from_a_failed_move, launch_machine
from tests.lab.steps import process

pytestmark = [pytest.mark.lab, pytest.mark.long]

HERE = "--target node3"
HANG = "os.system('timeout 120 python3 /root/hang_qemu.py {} </dev/null >/dev/null 2>&1 &')"
SIGNAL = "pkill -{} -f qemu-system.*-incomin[g]"
HANG_PROGRAM = Path(__file__).with_name("hang_qemu.py").read_text()


@pytest.fixture
def lab(cluster):
    yield cluster
    cluster.ok("restore", cluster.topology, "node3", "--yes")
    delete_all(cluster)


@pytest.fixture
def guest(lab):
    lab.ssh("node2", "cat >/root/hang_qemu.py", given=HANG_PROGRAM)
    machine = launch_machine(lab)
    yield machine
    machine.delete()


def test_ten_moves_in_a_row_leave_the_volume_clean(lab, guest):
    before, began = guest.state(), time.monotonic()
    lab.ssh("node1", "for n in 2 3 1 2 1 3 2 3 1 2; do timeout 120 incus move -q vm --target node$n || exit; done")
    print(f"ten live migrations took {time.monotonic() - began:.0f} s")
    guest.assert_kept_running(before)
    # Incus unmounts the volume lazily, so the guard can still have it open when Incus unmaps the device.
    volume = "/var/lib/incus/storage-pools/remote/virtual-machines/vm"
    keep_open = f"cd {volume}; while mountpoint -q {volume}; do sleep 0.1; done; sleep 2"
    lab.ssh("node2", f"setsid sh -c '{keep_open}' </dev/null >/dev/null 2>&1 &")
    guest.assert_clean_volume()


@pytest.mark.parametrize("action", [FAIL, HANG.format("midway")], ids=["fails", "stalls"])
def test_a_move_that_fails_is_cancelled_and_the_guest_answers(lab, guest, action):
    assert_recovers_from_a_failed_move(lab, guest, action)


def hang_at_the_end(lab, seconds):
    """The target has received the whole guest and hangs, and the source has ended its own copy."""
    with sabotaged(lab, ["node2"], HANG.format("end")):
        assert lab.there("node1", f"timeout {seconds} incus move -q vm --target node2").returncode == 124
    assert lab.there("node1", "pgrep qemu-system").returncode == 1


def test_a_target_that_hangs_at_the_end_is_awaited_or_killed_as_the_manual_says(lab, guest):
    before = guest.state()
    hang_at_the_end(lab, STALLED + 20)
    lab.ssh("node2", SIGNAL.format("CONT"))
    wait_for("the end of the move", lambda: guest.host() == "node2", 60)
    guest.assert_kept_running(before)
    lab.ssh("node1", "timeout 120 incus move -q vm --target node1")
    before = guest.state()
    hang_at_the_end(lab, 30)
    lab.ssh("node2", SIGNAL.format("KILL"))
    until(lab, "node1", "! incus operation list -f csv | grep RUNNING", 60)
    lab.ssh("node1", "timeout 120 incus start vm")
    assert guest.state().boot_id != before.boot_id
    guest.assert_lost_no_write(before)
    guest.assert_clean_volume()


def test_the_manual_s_option_raises_the_bandwidth_on_every_host(lab):
    option = (ROOT / "docs/how-to/virtual-machines.md").read_text().partition('raw.qemu="')[2].partition('"')[0]
    monitor = "-qmp tcp:127.0.0.1:4444,server=on,wait=off"
    guest = Guest.launch(lab, "vm", f"{SMALL} --target node1 -c raw.qemu='{option} {monitor}'")
    before = guest.state()
    lab.ssh("node1", "timeout 120 incus move -q vm --target node2")
    questions = '{"execute": "qmp_capabilities"}\n{"execute": "query-migrate-parameters"}\n'
    answers = lab.ssh("node2", "bash -c 'exec 3<>/dev/tcp/127.0.0.1/4444; cat >&3; head -n 3 <&3'", given=questions)
    guest.assert_kept_running(before)
    guest.delete()
    assert json.loads(answers.splitlines()[2])["return"]["max-bandwidth"] == 600 << 20


def run(lab, *words):
    """Return the exit code and the JSON of a command."""
    done = lab.call("-o", "json", *words)
    return done.returncode, json.loads(done.stdout)


def doctor(lab, issue, topology=None):
    told = run(lab, "doctor", topology or lab.topology, "--timeout", "30")[1]
    return [one for one in (*told["issues"], *told["notes"]) if one["issue"] == issue]


def follow(lab, advice):
    """Run the first command that the advice quotes."""
    lab.ssh("node1", re.search("`(incus [^`]+)`", advice)[1])


def occupy(lab, name, memory, options=""):
    """Start an empty virtual machine, which counts with its limit, and pause it to save the processor."""
    create = f"incus create -q --empty --vm {name} -d root,size=32MiB -c limits.memory={memory} {options}"
    lab.ssh("node1", f"{create} -c security.secureboot=false </dev/null && incus start {name} && incus pause {name}")


def test_each_instance_is_handled_by_itself_and_none_blocks_the_host(lab):
    guest = Guest.launch(lab, "vm", f"{SMALL} {HERE}", devices=["tpm tpm"])
    launch_containers(lab, web=HERE, local=f"{HERE} -s local", exported=HERE, bound=HERE, misled=HERE)
    launch_containers(lab, stubborn=f"{HERE} -c boot.host_shutdown_timeout=2")
    lab.ssh("node1", "incus file create stubborn/stubborn && incus restart -f stubborn")
    lab.ssh("node1", "incus query --wait -X POST -d '{}' /1.0/instances/exported/backups")
    lab.ssh("node3", "mkdir -p /srv/bound /srv/misled && incus config set misled cluster.evacuate=migrate")
    for name in ("bound", "misled"):
        lab.ssh("node3", f"incus config device add {name} data disk source=/srv/{name} path=/data")
    before = guest.state()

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
    guest.assert_kept_running(before)

    lab.ssh("node3", "rmdir /srv/bound")
    report = lab.report("restore", lab.topology, "node3", "--yes")
    assert instances(lab) == {name: ("node3", "STOPPED" if name == "bound" else "RUNNING") for name in actions}
    guest.assert_kept_running(before)
    (finding,) = doctor(lab, "instance-not-started")
    lab.ssh("node3", "mkdir /srv/bound")
    follow(lab, finding["fix"])
    follow(lab, notes["exported"])
    follow(lab, notes["stubborn"])
    assert lab.ssh("node1", "incus query /1.0/instances/exported/backups").strip() in {"", "[]"}
    assert doctor(lab, "instance-not-started") == []


def test_an_evacuation_is_given_up_for_a_machine_that_cannot_move_live(lab):
    guest = Guest.launch(lab, "vm", f"{SMALL} {HERE}")
    launch_containers(lab, web=HERE, pinned=f"{HERE} -c cluster.evacuate=stop")
    before = guest.state()
    with sabotaged(lab, ["node1", "node2"], FAIL):
        done = lab.call("evacuate", lab.topology, "node3", "--yes")
    assert (done.returncode, "no memory today" in done.stdout) == (4, True), done.stdout
    guest.assert_kept_running(before)
    seen = instances(lab)
    assert (seen["vm"], seen["pinned"], seen["web"][1]) == (("node3", "RUNNING"), ("node3", "RUNNING"), "RUNNING")
    assert doctor(lab, "instances-away")
    lab.ok("restore", lab.topology, "node3", "--yes")
    assert set(instances(lab).values()) == {("node3", "RUNNING")}
    guest.assert_clean_volume()


def test_an_interrupted_reboot_continues_without_moving_anything_back(lab, tmp_path):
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


def test_an_existing_machine_is_listed_and_the_command_lets_it_move_live(lab):
    guest = Guest.launch(lab, "old", f"{SMALL} {HERE} -c migration.stateful=false")
    guest.state()
    (note,) = doctor(lab, "vm-restarts")
    follow(lab, note["fix"])
    before = guest.state()
    assert (before.previous_boot, doctor(lab, "vm-restarts")) == ("clean", [])
    lab.ssh("node1", "incus move -q old --target node1")
    guest.assert_kept_running(before)


def test_memory_decides_placement_the_margin_and_refusals(lab, tmp_path):
    total = int(lab.ssh("node1", "grep MemTotal /proc/meminfo").split()[1]) >> 10
    tight = tmp_path / "tight.yaml"
    tight.write_text(
        f"{Path(lab.topology).read_text()}\nincus: {{reserved_memory: {total - 4096}MiB, keep_apart: [[ns1, ns2]]}}\n"
    )
    launch_containers(lab, a="--target node2", b="--target node2")
    occupy(lab, "big1", "3GiB", "--target node1")
    occupy(lab, "big3", "3GiB", "--target node3")
    occupy(lab, "big2", "2GiB")
    launch_containers(lab, ns1="--target node2")
    assert instances(lab)["big2"][0] == "node2", "which has most instances, and most memory"
    margin = run(lab, "plan", str(tight))[1]["margin"]
    assert (margin["before"].split(",")[0], margin["after"].split(",")[0]) == (
        "it survives the loss of any one host",
        "it has no host to spare",
    )
    lab.ok("bootstrap", str(tight), "--yes")
    try:
        launch_containers(lab, ns2="")
        assert instances(lab)["ns2"][0] != "node2"
        assert {one["host"] for one in doctor(lab, "memory-shortfall", str(tight))} == {"node1", "node2", "node3"}
        before = instances(lab)
        for command in (("evacuate", str(tight), "node3"), ("reboot", str(tight))):
            code, told = run(lab, *command, "--yes")
            assert (code, "refused" in {one["action"] for one in told["instances"]}) == (6, True)
        assert instances(lab) == before
        lab.ssh("node1", "incus stop ns2 && incus move -q ns2 --target node2 && incus start ns2")
        follow(lab, doctor(lab, "not-kept-apart", str(tight))[0]["fix"])
        assert doctor(lab, "not-kept-apart", str(tight)) == []
        fix = doctor(lab, "memory-shortfall", str(tight))[0]["fix"]
        for name in ("big1", "big2", "big3"):
            follow(lab, fix.replace("NAME", name))
        assert doctor(lab, "memory-shortfall", str(tight)) == []
    finally:
        lab.bootstrap()


def test_a_host_without_kvm_is_a_note_and_gets_no_machine(lab):
    lab.ssh("node2", "rm /dev/kvm && systemctl restart incus meshctl-instances")
    try:
        assert any("but virtual machines cannot" in note for note in lab.bootstrap()["notes"])
        assert [one["host"] for one in doctor(lab, "no-virtual-machines")] == ["node2"]
        assert lab.report("status", lab.topology, "--timeout", "30")["state"] == "healthy"
        lab.ssh("node1", "for n in 1 2 3; do incus create -q --empty --vm e$n -d root,size=32MiB; done")
        assert "node2" not in {host for host, _ in instances(lab).values()}
    finally:
        lab.ssh("node2", "touch /dev/kvm")
    lab.bootstrap()
    assert "qemu" in lab.ssh("node2", "incus info | grep ' driver:'")
