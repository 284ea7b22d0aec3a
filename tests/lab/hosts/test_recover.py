"""Two of three hosts are lost for good: one survivor carries on with the data, and becomes three again."""

import json
import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest

from tests.lab.advice import doctor, has_no_fault
from tests.lab.conftest import ROOT
from tests.lab.hosts.recovery import SUM, WRITE, mons, recovered_again, settled
from tests.lab.steps import ceph, hardware, running_cluster

pytestmark = [pytest.mark.lab, pytest.mark.long]
READ_LEASE = "ceph config get osd osd_pool_default_read_lease_ratio"
# A placement group stalls if a request arrives between the end of its lease and the renewal. After a pause of the OSD
# that is chance, so the lease is cut to 2 ms for a while. An OSD reads the option with each new OSD map.
STALL = """
socket=$(ls /run/ceph/ceph-osd.*.asok)
lease() {
    ceph daemon $socket config "$@" >/dev/null && ceph osd set noscrub && ceph osd unset noscrub
}
lease set osd_pool_default_read_lease_ratio 0.0001
rados -p incus bench 120 write -b 4096 -t 96 --no-cleanup >/dev/null 2>&1 &
for _ in $(seq 40); do
    sleep 2
    ceph --connect-timeout 20 pg dump pgs_brief 2>/dev/null | grep -q laggy && break
done
kill $!
lease unset osd_pool_default_read_lease_ratio
# The lease of 16 s has been renewed twice after this, and the placement groups still wait.
sleep 20
ceph --connect-timeout 20 pg dump pgs_brief
"""


@pytest.fixture(scope="module")
def lab():
    yield from running_cluster("rc")


def test_one_survivor_goes_on_with_the_data(lab, tmp_path):
    before = lab.ssh("node3", WRITE).split()[0]
    for node in ("node1", "node2"):
        hardware(lab, "power-off", node)
    phrase = tmp_path / "phrase"
    phrase.touch(mode=0o600)
    phrase.write_text("correct horse battery staple\n")
    wanted = ("recover", lab.topology, "--backup", str(tmp_path), "--passphrase-file", str(phrase))
    unnamed = settled(lab, *wanted)
    assert "node1" in unnamed
    assert "These hosts will be permanently removed" in unnamed

    # Killed while the monitor recovers, then while OVN removes a failed member; then to the end.
    began = time.monotonic()
    for last in ("ceph_mon.recover@node3", "ovn.remove-from@node1"):
        killed_after(lab, last, "recover", lab.topology, "--no-backup", "--yes", "triangle")
    done = lab.call("--output", "json", *wanted, "--yes", "triangle", timeout=1200)
    assert done.returncode == 0, done.stderr + done.stdout
    report = json.loads(done.stdout)
    print(f"recovered in {time.monotonic() - began:.0f} s, the last run took {report['wall_s']:.0f} s")
    print(json.dumps({step["id"]: step["seconds"] for step in report["steps"]}))
    assert report["given_up"] == ["node1", "node2"]
    assert Path(report["backup"]).exists()
    assert recovered_again(lab)["changed"] == 0
    assert lab.ssh("node3", READ_LEASE) == "0.800000\n"

    assert lab.ssh("node3", SUM).split()[0] == before
    lab.ssh("node3", "rbd --id incus create incus/new --size 8M && rbd --id incus rm --no-progress incus/new")
    assert mons(lab) == {"node3"}
    assert json.loads(lab.ssh("node3", "incus query /1.0/cluster/members")) == ["/1.0/cluster/members/node3"]
    assert lab.ssh("node3", "ls /var/lib/meshctl/before-recover").split()


def test_doctor_and_recover_end_a_stall_of_the_only_copies(lab):
    assert "laggy" in lab.ssh("node3", STALL)
    found = json.loads(lab.call("-o", "json", "doctor", lab.topology).stdout)
    cause, *effects = [(one["issue"], one["host"]) for one in found["issues"]]
    assert cause == ("stalled-single-copy", "node3")
    assert effects in ([], [("writes-stalled", "node3")])  # The observer's test write may not have timed out yet.
    assert recovered_again(lab)["changed"] == 1
    assert lab.ssh("node3", SUM).split()[0] == lab.ssh("node3", "sha256sum </root/precious").split()[0]


def test_the_survivor_becomes_three_again(lab):
    lab.ssh("node3", "rados -p incus cleanup --prefix benchmark_data")
    before = lab.ssh("node3", "sha256sum </root/precious").split()[0]
    for node in ("node1", "node2"):
        hardware(lab, "renew", node)
    whole = lab.report("bootstrap", lab.topology, "--yes", "--accept-new-host-keys")
    assert whole["ok"], whole["problems"]
    print(f"three again in {whole['wall_s']:.0f} s")
    assert lab.ok("verify", lab.topology)
    assert mons(lab) == {"node1", "node2", "node3"}
    assert lab.ssh("node1", SUM).split()[0] == before
    sizes = ceph(lab, "osd dump")["pools"]
    assert {pool["pool_name"]: pool["min_size"] for pool in sizes} == {".mgr": 2, "incus": 2}
    assert lab.ssh("node1", READ_LEASE) == "0.150000\n"
    again = lab.bootstrap()
    assert (again["ok"], again["changed"]) == (True, 0)
    assert has_no_fault(report := doctor(lab, 60)), report


def killed_after(lab, step: str, *words: str):
    """The controller dies (SIGKILL) in the middle of what follows a step."""
    argv = [sys.executable, "-m", "meshctl", f"--lab={lab.name}", *words]
    with subprocess.Popen(argv, cwd=ROOT, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True) as run:
        assert run.stderr
        said = []
        for line in run.stderr:
            said.append(line)
            if step in line:
                time.sleep(0.5)
                run.kill()
                break
    assert run.returncode == -signal.SIGKILL, "".join(said)
