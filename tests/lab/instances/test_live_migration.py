"""Live migrations that the owner starts: many in a row, with a TPM, and ones that fail or stall."""

import json
import os
import time
from pathlib import Path

import pytest

from meshctl.agent.guard.migrations import STALLED
from tests.lab.conftest import ROOT, running_lab
from tests.lab.guests import SMALL, Guest, sabotaged, until, wait_for

pytestmark = [pytest.mark.lab, pytest.mark.long]

RELEASES = {"incus6": ("--no-backports",), "incus7": ()}
READY = "grep -q ^ready /run/meshctl-instances/vm.state"
HANG = "os.system('timeout 120 python3 /root/hang_qemu.py {} </dev/null >/dev/null 2>&1 &')"
SIGNAL = "pkill -{} -f qemu-system.*-incomin[g]"


@pytest.fixture(scope="module", params=RELEASES)
def lab(request):
    for lab in running_lab(f"live{os.getpid()}", *RELEASES[request.param]):
        assert lab.bootstrap()["ok"]
        lab.ssh("node2", "cat >/root/hang_qemu.py", given=Path(__file__).with_name("hang_qemu.py").read_text())
        yield lab


@pytest.fixture
def guest(lab):
    made = Guest.launch(lab, "vm", f"{SMALL} --target node1", devices=["tpm tpm", "eth1 nic nictype=p2p mtu=1400"])
    yield made
    made.delete()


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


@pytest.mark.parametrize("action", ["sys.exit('no memory today')", HANG.format("midway")], ids=["fails", "stalls"])
def test_a_move_that_fails_is_cancelled_and_the_guest_answers(lab, guest, action):
    before, began = guest.state(), time.monotonic()
    with sabotaged(lab, ["node2"], action):
        assert lab.there("node1", "timeout 150 incus move -q vm --target node2").returncode == 1
        wait_for("the guard", lambda: not lab.there("node1", READY).returncode, 120)
    print(f"recovered after {time.monotonic() - began:.0f} s:", lab.ssh("node1", "cat /run/meshctl-instances/vm.state"))
    assert guest.host() == "node1"
    guest.assert_kept_running(before)
    assert lab.ssh("node1", "incus network acl list -f csv; incus config device list vm | sort").split() == [
        "eth1",
        "tpm",
    ]
    assert lab.ssh("node1", "incus config get vm volatile.eth1.host_name").startswith("tap")
    lab.ssh("node1", "timeout 120 incus move -q vm --target node2")
    guest.assert_kept_running(before)
    guest.assert_clean_volume()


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
