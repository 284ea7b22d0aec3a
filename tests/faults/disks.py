"""The rows of the OSD's disk and of the system disk, and the cases in which no disk may be bypassed.

strace delays the syncs of one thread. A throttled block device would block `sync` on the whole machine.
"""

import subprocess
import time
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from meshctl.lab.hosts.cgroups import host_cgroup, processes
from tests.faults import steps
from tests.lab.guests import wait_for
from tests.life import failures, maintenance


def _sync_threads(cluster, host):
    for pid in processes(host_cgroup(cluster.lab.name, host) / r"payload/system.slice/system-ceph\x2dosd.slice"):
        for task in Path(f"/proc/{pid}/task").iterdir():
            with suppress(FileNotFoundError):  # The thread has ended.
                if (task / "comm").read_text() == "bstore_kv_sync\n":
                    yield task.name


def delayed_syncs(cluster, host, seconds):
    return _delayed(["-p", next(_sync_threads(cluster, host))], seconds)


@contextmanager
def _delayed(targets, seconds):
    delay = ("-e", "trace=fsync,fdatasync", "-e", f"inject=fsync,fdatasync:delay_exit={round(1000 * seconds)}ms")
    strace = ["strace", "-qq", "-o", "/dev/null", *targets, *delay]
    with subprocess.Popen(["timeout", "-k1", str(steps.LONGEST), *strace]) as tracer:
        try:
            yield
        finally:
            tracer.terminate()


def _median_write(cluster, host):
    return steps.observed(cluster, host)["figures"].get("write_seconds")


def hung(cluster, host):
    since = time.time()
    with delayed_syncs(cluster, host, steps.LONGEST):
        steps.wait_until_observed(cluster, host, "disk-bypassed")
        steps.wait_for_writes(cluster)
        advice = steps.check_named(cluster, host, r"disk-bypassed: osd\.\d on /dev/sd")
        assert steps.diagnosis(cluster)["margin"]["hosts"] == 0
    cluster.owner.follow(steps.commands(advice)[0], host)
    steps.check_explained(cluster, since, f"On {host}, osd.. on /dev/sd")


def slow(cluster, host):
    normal, began = _median_write(cluster, host), time.monotonic()
    with delayed_syncs(cluster, host, 0.7):
        steps.wait_until_observed(cluster, host, "disk-bypassed", 240)
        cluster.say(f"  bypassed after {time.monotonic() - began:.0f} s")
        time.sleep(max(0, began + 120 - time.monotonic()))  # The figure is taken after two minutes.
        cluster.say(f"  median write: {normal} s before, and {_median_write(cluster, host)} s after two minutes")
        advice = steps.check_named(cluster, host, r"disk-bypassed: osd\.\d on /dev/sd", "degraded")
    cluster.owner.follow(steps.commands(advice)[0], host)


def replaced(cluster, host):
    """Follow the advice to replace a bypassed disk while it still hangs. The same disk then serves as the new one."""
    with delayed_syncs(cluster, host, 20):
        steps.wait_until_observed(cluster, host, "disk-bypassed")
        cluster.owner.follow(command := steps.commands(steps.check_named(cluster, host, "disk-bypassed"))[1], host)
    cluster.lab.ssh(host, "blkdiscard --force /dev/sdb")
    cluster.owner.follow(command, host)


def needed_again(cluster, host):
    """Lose another host while a disk that has recovered is still bypassed."""
    with delayed_syncs(cluster, host, steps.LONGEST):
        steps.wait_until_observed(cluster, host, "disk-bypassed")
        steps.wait_for_writes(cluster)
    failures.power_loss(cluster, failures.WITHOUT_CHECK, cluster.others(host)[-1])


def hung_without_spare(cluster, host):
    """Let a disk hang while the OSD of another host is stopped."""
    other = cluster.others(host)[0]
    with steps.on_host(cluster, other, "systemctl stop ceph-osd.target; sleep 8", "systemctl start ceph-osd.target"):
        steps.wait_for_writes(cluster)
        with steps.without_bypass(cluster), delayed_syncs(cluster, host, steps.LONGEST):
            steps.wait_until_observed(cluster, host, "disk-stalling")
            steps.wait_until_observed(cluster, host, "writes-stalled")
            steps.check_named(cluster, host, f"on {other} is down", "broken")


def all_slow(cluster, _host):
    with steps.without_bypass(cluster), ExitStack() as stack:
        for host in cluster.servers:
            stack.enter_context(delayed_syncs(cluster, host, 0.7))
        time.sleep(90)  # A slow disk would be bypassed after a minute.


def other_class(cluster, host):
    """Make the only disk of its class slow, like a hard disk beside SSDs."""
    osd = min(steps.observed(cluster, host)["figures"]["osd_seconds"])
    before = cluster.lab.ssh(host, f"ceph osd crush get-device-class {osd}").strip()
    change = f"ceph osd crush rm-device-class {osd} && ceph osd crush set-device-class {{}} {osd}".format
    with steps.on_host(cluster, host, change("archive"), change(before)), steps.without_bypass(cluster):
        with delayed_syncs(cluster, host, 0.3):
            time.sleep(90)  # A slow disk would be bypassed after a minute.
        steps.wait_for_writes(cluster)


def busy(cluster, host):
    """Run a recovery, a deep scrub and a backup while all cores are busy."""
    spin = "for _ in $(seq $((4 * $(nproc)))); do sha256sum /dev/zero & done; wait"
    load = f"systemd-run -q --unit=load -E SPIN='{spin}' sh -c 'eval \"$$SPIN\"'"
    with steps.without_bypass(cluster), steps.on_host(cluster, host, load, "systemctl stop load"):
        fill = "rados -p incus -N busy bench 60 write --max-objects 100 --no-cleanup"
        cluster.lab.ssh(host, f"systemctl stop ceph-osd.target && {fill}; systemctl start ceph-osd.target")
        wait_for("the recovery", lambda: not cluster.checker.daemons.faults(), 400)
        cluster.lab.ssh(host, "ceph osd pool deep-scrub incus")
        maintenance.backup(cluster, None)
        cluster.lab.ssh(host, "systemctl is-active load && rados -p incus -N busy cleanup")


def read_only_system_disk(cluster, host):
    """Make /var/lib read-only until the next boot. A daemon with open files would not notice, so it is killed."""
    inject = "mount --rbind /var/lib /var/lib && mount -o remount,bind,ro /var/lib && pkill -9 -x 'ceph-mon|incusd'"
    with steps.on_host(cluster, host, inject, "mount -o remount,bind,rw /var/lib"):
        steps.wait_until_observed(cluster, host, "system-disk-failed")
        switch_off = steps.commands(steps.check_named(cluster, host, "system disk.*Read-only"))[0].strip("`")
        failures.lose_host(cluster, host, lambda: cluster.lab.there(host, switch_off))
        cluster.hardware("power-off", host)
        cluster.hardware("power-on", host)
        failures.wait_for_return(cluster, failures.WITHOUT_CHECK)


def hung_system_disk(cluster, host):
    """Hold up the syncs of the observer and of the monitor. The advice is that for a read-only disk."""
    units = ("meshctl-observer.service", r"system-ceph\x2dmon.slice")
    pids = [
        pid for one in units for pid in processes(host_cgroup(cluster.lab.name, host) / "payload/system.slice" / one)
    ]
    with _delayed(["-f", *(f"-p{pid}" for pid in pids)], steps.LONGEST):
        steps.wait_until_observed(cluster, host, "system-disk-failed")
        steps.wait_for_writes(cluster)
        assert "systemctl poweroff" in steps.check_named(cluster, host, "system disk.*takes more than")
