"""Guests use up the CPU and the memory of a host whose own kernel enforces the daemons' priorities.

Every write waits for the OSD of that host. The tests assert what does not depend on speed, and print their ratios.
"""

import os
import re
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import partial

import pytest
import yaml

from meshctl.agent.guard.memory_limits import LIFT_AFTER
from meshctl.roles.system.priorities import CPU_WEIGHT, SLICE
from tests.bench import fio
from tests.bench.bench import alternating, row, table
from tests.bench.ceph_settings import ceph_settings
from tests.kernel.cluster import KERNEL, LONG, PATIENCE, TOPOLOGY
from tests.lab.conftest import running_lab
from tests.lab.guests import instances, launch_containers, process_id, until
from tests.life.checker import wait_until_none
from tests.life.daemons import Daemons
from tests.qemu import MARKS

pytestmark = MARKS

GUESTS = [f"busy{number}" for number in range(20)]
SYNCED = "single synced writes"
SECONDS = 30
STOCK_WEIGHT = 100
DAEMONS = (
    "pgrep -x 'ceph-osd|ovs-vswitchd|ovsdb-server|ovn-controller|zebra|ospfd|bfdd|chronyd'; systemctl show -P MainPID"
)
DAEMONS += " incus meshctl-healing meshctl-observer meshctl-instances"
OSD_STATES = "ceph osd dump | grep '^osd'"
"""The command whose output changes when an OSD is marked down or out, also for a moment."""

# A login or `incus exec` takes minutes on the busy emulated CPU. One session therefore starts loops in the containers'
# cgroups, which wait until fio has started and end by their own timer. The other hosts keep a core of this machine.
BESIDE_BUSY_GUESTS = """set -e
chcpu --disable 1 >/dev/null
trap 'kill $(jobs -p); chcpu --enable 1 >/dev/null' EXIT
for guest in /sys/fs/cgroup/lxc.payload.busy*; do
    (echo 0 >$guest/cgroup.procs; exec timeout 400 sh -c 'sleep 10; while :; do :; done') >/dev/null &
done
{writes} --startdelay=12
ps -o state= -C sh | grep -c R
"""
GROWTH = {
    "two large processes": "for n in 1 2; do busybox dd if=/dev/zero of=/dev/null bs=2000M count=3 & done; wait",
    "many small processes": (
        "for n in $(busybox seq 24); do busybox timeout 150 busybox dd if=/dev/zero of=/dev/null bs=200M & done; wait"
    ),
}
"""Processes that together want more memory than the host has. The small ones are smaller than the OSD and Incus."""
BYSTANDER = "busybox setsid sh -c 'busybox dd if=/dev/zero bs=250M | busybox sleep 3600' >/dev/null 2>&1 &"
"""A process that is larger than the small ones, and does not grow."""
# A PC fills its memory between two checks of the guard. An emulated CPU is too slow for that, unless the guard pauses.
PAUSE_GUARD = """await() {  # KIBIBYTES SECONDS
    SECONDS=0
    while [ $SECONDS -lt $2 ] && { read; read; read _ available _; } </proc/meminfo && [ $available -gt $1 ]; do
        read -t 0.1 -u 3
    done
}
exec 3<> <(:)
guard=$(systemctl show -P MainPID meshctl-instances)
await 1000000 600
kill -STOP $guard
await 100000 60
kill -CONT $guard
echo $available >/run/available
"""
VICTIMS = r"dmesg | sed -n 's/.*oom-kill:.*,task_memcg=\(.[^,\/]*\).*/\1/p'"


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    topology, file = yaml.safe_load(TOPOLOGY.read_text()), tmp_path_factory.mktemp("busy") / "topology.yaml"
    topology["nodes"][KERNEL]["disks"] = topology["nodes"]["node3"].pop("disks")
    del topology["ceph"]
    file.write_text(yaml.safe_dump(topology, sort_keys=False))
    for lab in running_lab(f"busy{os.getpid()}", "--kernel", KERNEL, topology=str(file)):
        lab.ok("bootstrap", lab.topology, "--yes", timeout=LONG)
        yield lab


@pytest.fixture(scope="module")
def guests(lab):
    """Start the containers.

    The lab's image has the packages, so these daemons were running before the bootstrap gave them their priority.
    """
    lab.ssh(KERNEL, "systemctl restart incus ovn-controller")
    options = f"--storage local --no-profiles --target {KERNEL}"
    until(lab, "node1", f"incus create -q --empty probe {options} </dev/null && incus delete probe", PATIENCE)
    launch_containers(lab, **dict.fromkeys(GUESTS, options))
    wait_until_none(Daemons(lab).faults, PATIENCE, pause=5)


@contextmanager
def mapped_image(lab, features):
    """Yield fio's target for a new image that the kernel's client has mapped."""
    lab.ssh("node1", f"rbd create --size {fio.SIZE} --image-feature {features} incus/bench")
    device = lab.ssh(KERNEL, "rbd map incus/bench").strip()
    yield fio.on_path(device)
    lab.ssh(KERNEL, f"udevadm settle; rbd unmap {device}")
    lab.ssh("node1", "rbd rm --no-progress incus/bench")


def write_beside_busy_guests(lab, target, seconds):
    """Return fio's result for synced writes while every container runs a loop."""
    script = BESIDE_BUSY_GUESTS.format(writes=fio.command(SYNCED, target, seconds))
    report, loops = lab.ssh(KERNEL, "bash -s", given=script).rsplit(maxsplit=1)
    assert int(loops) >= len(GUESTS)
    return fio.parse(report)


@contextmanager
def undisturbed(lab):
    """Check that no daemon of the host has restarted, no OSD was marked down or out, and no guest has moved."""
    before = lab.ssh(KERNEL, DAEMONS), lab.ssh("node1", OSD_STATES), instances(lab)
    yield
    wait_until_none(Daemons(lab).faults, PATIENCE, pause=5)
    assert (lab.ssh(KERNEL, DAEMONS), lab.ssh("node1", OSD_STATES), instances(lab)) == before
    assert not Daemons(lab).is_fenced(KERNEL, "node1")


def figures_of_all_jobs(lab, settings):
    with ceph_settings(lab, "node1", stock=settings == "stock") as features, mapped_image(lab, features) as target:
        return {job: fio.run(lab, KERNEL, job, target).iops for job in fio.JOBS}


def slow_writes(lab, target, weight):
    """Return the 99th percentile of the synced writes, in milliseconds, while the daemons have a CPU weight."""
    lab.ssh(KERNEL, f"systemctl set-property --runtime {SLICE} CPUWeight={weight}")
    result = write_beside_busy_guests(lab, target, SECONDS)
    wait_until_none(Daemons(lab).faults, PATIENCE, pause=5)
    assert result.iops > 0
    return result.p99 * 1000


def test_the_kernels_client_works_with_meshctls_settings_and_with_the_stock_ones(lab):
    ours, stock = alternating(partial(figures_of_all_jobs, lab), ("meshctl",), ("stock",))
    assert all(iops > 0 for run in (*ours, *stock) for iops in run.values())
    print(table([row(f"{job} / stock", [run[job] for run in ours], [run[job] for run in stock]) for job in fio.JOBS]))


def test_the_daemons_have_low_oom_scores_and_a_container_does_not_inherit_one(lab, guests):
    init = process_id(lab, KERNEL, GUESTS[0])
    processes = {"$(pgrep -x ceph-osd)": -900, "$(systemctl show -P MainPID incus)": -500, f"$(pgrep -P {init})": 0}
    assert {pid: int(lab.ssh(KERNEL, f"cat /proc/{pid}/oom_score_adj")) for pid in processes} == processes
    assert int(lab.ssh(KERNEL, f"incus exec {GUESTS[0]} -- busybox cat /proc/self/oom_score_adj")) == 0
    assert int(lab.ssh(KERNEL, f"cat /sys/fs/cgroup/{SLICE}/memory.min")) > 1 << 30


@pytest.fixture(scope="module")
def bystander(lab, guests):
    lab.ssh(KERNEL, f"incus exec {GUESTS[1]} -- sh -s", given=BYSTANDER)
    until(lab, KERNEL, "test $(ps -o rss= -C busybox --sort=-rss | head -1) -gt 250000", PATIENCE)


def use_up_memory(lab, processes):
    """Run processes in the first container, check that the kernel ends no others, and print Ceph's slowest write."""
    lab.ssh(KERNEL, "dmesg --clear")
    with undisturbed(lab), ThreadPoolExecutor() as pool:
        writes = pool.submit(lab.ssh, "node1", "rados -p incus bench 170 write -b 4096 -t 1 --format json")
        lab.ssh(KERNEL, f"incus exec {GUESTS[0]} -- sh -s", given=GROWTH[processes])
    print(f"{processes}: the slowest write took", *re.findall(r'"max_latency": *"?([\d.]+)', writes.result()), "s")
    assert set(lab.ssh(KERNEL, VICTIMS).split()) == {f"/lxc.payload.{GUESTS[0]}"}


def test_a_container_that_has_filled_the_memory_between_two_checks_gives_it_back(lab, bystander):
    lab.ssh(KERNEL, "cat >/run/pause-guard", given=PAUSE_GUARD)
    lab.ssh(KERNEL, f"systemd-run -q --slice {SLICE} -p OOMScoreAdjust=-900 bash /run/pause-guard")
    use_up_memory(lab, "many small processes")
    assert int(lab.ssh(KERNEL, "cat /run/available")) <= 100_000


@pytest.mark.parametrize("processes", GROWTH)
def test_the_kernel_ends_only_the_guest_that_uses_up_the_memory(lab, bystander, processes):
    use_up_memory(lab, processes)


def test_why_names_the_container_that_was_limited(lab):
    causes = [incident["cause"]["text"] for incident in lab.report("why", lab.topology, "--timeout=120")["incidents"]]
    assert any(f"meshctl limited the container {GUESTS[0]} to" in cause for cause in causes), causes


def test_nothing_is_fenced_or_bypassed_while_guests_use_all_cpu(lab, guests):
    assert int(lab.ssh(KERNEL, f"cat /sys/fs/cgroup/{SLICE}/cpu.weight")) == CPU_WEIGHT
    with mapped_image(lab, "layering") as target, undisturbed(lab):
        assert write_beside_busy_guests(lab, target, 120).iops > 0  # This is longer than any timer of healing.


def test_synced_writes_continue_beside_busy_guests(lab, guests):
    """The default weight is kinder than a stock host, where these daemons share it with all other services."""
    with mapped_image(lab, "layering") as target:
        ours, stock = alternating(partial(slow_writes, lab, target), (CPU_WEIGHT,), (STOCK_WEIGHT,))
    print(table([row("99th percentile of synced writes, in ms / with the default weight", ours, stock)]))


def test_the_limit_on_the_memory_ends_by_itself(lab, guests):
    until(lab, KERNEL, "! grep -v max /sys/fs/cgroup/lxc.payload.*/memory.max", LIFT_AFTER + PATIENCE)
    assert f"container {GUESTS[0]} has ended" in lab.ssh(KERNEL, "journalctl -u meshctl-instances -g 'limit on'")
