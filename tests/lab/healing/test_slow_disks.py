"""With a slow disk, `ceph.fast_failover` is no worse than Ceph's own timers. `pytest -s` prints the measurements."""

import json
import os
import subprocess
from contextlib import contextmanager
from pathlib import Path

import pytest

from meshctl.lab.login import ssh_argv
from tests.lab.advice import doctor, follow
from tests.lab.conftest import ROOT, running_lab
from tests.lab.guests import wait_for
from tests.lab.steps import NODES, TRIANGLE_TEXT, ceph, frozen, write_triangle

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.alone]

ROLES = (
    *("preflight", "nics", "wiring", "system", "ceph_packages", "incus_packages", "links", "frr", "firewall"),
    *("ceph_config", "ceph_mon", "ceph_mgr", "ceph_osd", "ceph_pool", "ceph_health", "incus", "agent", "ceph_failover"),
)
ONLY = [f"--only={role}" for role in ROLES]
PROBE = "python3 /root/ceph_probe.py"
DELAYS = (0, 1, 1.5, 2.2, 3)
STOCK_LEASE = 16
SETUP = """set -e
ceph osd pool create probe 8 --autoscale-mode=off
ceph osd pool application enable probe rados
ceph config set osd osd_max_markdown_count 100
ceph config set osd bluestore_throttle_cost_per_io 670000  # the default for hard disks
"""


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    directory = tmp_path_factory.mktemp("slow")
    library = directory / "slow_sync.so"
    subprocess.run(["gcc", "-shared", "-fPIC", "-o", library, ROOT / "tests/lab/slow_sync.c"], check=True)
    for lab in running_lab(f"slow{os.getpid()}", topology=write_triangle(directory)):
        lab.ssh("node1", "cat >/root/ceph_probe.py", given=(ROOT / "tests/lab/ceph_probe.py").read_text())
        lab.ssh("node2", "cat >/usr/local/lib/slow_sync.so", given=library.read_bytes())
        for daemon in ("mon", "osd"):
            drop_in = f"[Service]\nEnvironment=LD_PRELOAD=/usr/local/lib/slow_sync.so SLOW_SYNC=/run/slow-{daemon}\n"
            units = f"/etc/systemd/system/ceph-{daemon}@.service.d"
            lab.ssh("node2", f"mkdir -p {units} && cat >{units}/slow.conf && systemctl daemon-reload", given=drop_in)
        bootstrap(lab, fast=True)
        lab.ssh("node1", SETUP)
        wait_until_clean(lab)
        yield lab


def bootstrap(lab, *, fast):
    Path(lab.topology).write_text(f"{TRIANGLE_TEXT}ceph: {json.dumps({'fast_failover': fast})}\n")
    return lab.report("bootstrap", lab.topology, "--yes", *ONLY)


def wait_until_clean(lab):
    def is_clean():
        status = ceph(lab, "status")
        states = [one["state_name"] for one in status["pgmap"]["pgs_by_state"]]
        return (len(status["quorum"]), status["osdmap"]["num_up_osds"], states) == (3, 3, ["active+clean"])

    wait_for("all daemons and clean placement groups", is_clean, 180)


@contextmanager
def slow_syncs(lab, daemon, seconds):
    end = f"rm -f /run/slow-{daemon}"
    lab.ssh("node2", f"systemd-run -q --unit=end-slow --on-active=300 {end} && echo {seconds} >/run/slow-{daemon}")
    try:
        yield
    finally:
        lab.ssh("node2", f"{end} && systemctl stop end-slow.timer")


def lose_host(lab, delay):
    """Freeze node3 while the monitor of node2 syncs slowly, and return the seconds until a commit and a write."""
    argv = ssh_argv(lab.name, "node1", [f"timeout 200 {PROBE} loss 150"])
    with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as probe:
        assert probe.stdout.readline() == "ready\n"
        with slow_syncs(lab, "mon", delay), frozen(lab, "node3"):
            seconds = json.loads(probe.communicate("\n")[0])
    print(f"syncs of {delay} s: {seconds}")
    wait_until_clean(lab)
    lab.ssh("node1", "ceph config-key rm meshctl/failover/node3")  # The host must not count as flapping.
    return seconds


def longest_read(lab, lease):
    seconds = json.loads(lab.ssh("node1", f"timeout 120 {PROBE} reads 25"))
    print(f"longest read {lease}: {seconds} s")
    return seconds


def lease_ratios(lab):
    query = "ceph daemon /run/ceph/ceph-osd.*.asok config get osd_pool_default_read_lease_ratio"
    return {float(ratio) for node in NODES for ratio in json.loads(lab.ssh(node, query)).values()}


def test_reads_from_healthy_disks_continue_after_the_fallback(lab):
    assert lease_ratios(lab) == {0.15}
    with slow_syncs(lab, "osd", 3):
        lab.ssh("node2", "systemctl stop meshctl-ceph-failover")
        assert longest_read(lab, "without the fallback") > 1
        lab.ssh("node2", "systemctl start meshctl-ceph-failover")
        longest_read(lab, "until the fallback")
        assert lease_ratios(lab) == {0.8}
        assert longest_read(lab, "after the fallback") < 1
    assert lose_host(lab, 0)["write"] < STOCK_LEASE + 4


def test_bootstrap_keeps_the_fallback_and_the_advice_ends_it(lab):
    assert not bootstrap(lab, fast=True)["changed"]
    (finding,) = (one for one in doctor(lab, 60)["notes"] if one["issue"] == "slow-disk")
    assert finding["host"] == "node2"
    follow(lab, "node2", finding["fix"])
    wait_for("the short lease", lambda: lease_ratios(lab) == {0.15}, 30)
    assert longest_read(lab, "while the lease shortens") < 1
    assert lose_host(lab, 0)["write"] < STOCK_LEASE / 2


def test_the_monitors_find_a_quorum_with_a_slow_system_disk(lab):
    ours = [lose_host(lab, delay) for delay in DELAYS]
    assert all("commit" in seconds for seconds in ours)
    print("Ceph's own timers:")
    bootstrap(lab, fast=False)
    stock = [lose_host(lab, delay) for delay in DELAYS]
    assert all(mine.keys() >= theirs.keys() for mine, theirs in zip(ours, stock, strict=True))
