"""The rows of the OSD's disk and of the system disk, and the cases in which no disk may be bypassed.

strace delays the syncs of one thread. A throttled block device would block `sync` on the whole machine.
"""

import json
import re
import subprocess
import time
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from meshctl.agent.observer import probation
from meshctl.lab.hosts.cgroups import host_cgroup, processes
from tests.faults import steps
from tests.lab.guests import wait_for
from tests.life import failures, maintenance


def _processes_of(cluster, host, units):
    """Return the processes of the units whose names match a pattern. Their slice depends on meshctl's release."""
    groups = host_cgroup(cluster.lab.name, host).rglob(units)
    return [pid for group in groups for pid in processes(group)]


def _sync_threads(cluster, host):
    for pid in _processes_of(cluster, host, "ceph-osd@*"):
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


def _first_osd(cluster, host):
    return min(steps.observed(cluster, host)["figures"]["osd_seconds"])


def pause(cluster, host, seconds):
    with delayed_syncs(cluster, host, steps.LONGEST):
        time.sleep(seconds)


def forget_bypasses(cluster):
    """Delete the histories, so that the bypasses of earlier cells do not lengthen the next one."""
    remove = f"for osd in $(ceph osd ls); do ceph config-key rm {probation.KEYS}$osd; done"
    cluster.lab.ssh(cluster.hosts[0], remove)


def _wait_for_return(cluster, host, seconds=180):
    osd, began = int(_first_osd(cluster, host)), time.monotonic()

    def is_up():
        return any(one["up"] for one in cluster.checker.daemons.ceph(host, "osd dump")["osds"] if one["osd"] == osd)

    wait_for(f"the return of osd.{osd}", is_up, seconds)
    cluster.say(f"  osd.{osd} has returned by itself after {time.monotonic() - began:.0f} s")


def paused(cluster, host):
    """Let a healthy disk pause once, for long enough to be bypassed. The owner does nothing."""
    since = time.time()
    pause(cluster, host, 12)
    unsettled = re.compile("peering|stale|laggy|wait")
    wait_for("the peering", lambda: not unsettled.search(cluster.lab.ssh(host, "ceph pg stat")), 30)
    steps.check_named(cluster, host, "disk-bypassed: .* until it answers well", "degraded")
    _wait_for_return(cluster, host)
    steps.check_explained(cluster, since, "come up again, because its disk answers well")


def hung_in_recovery(cluster, host):
    """Let a disk that has returned hang before it has caught up. The flag `norecover` makes that moment last."""
    with steps.on_host(cluster, host, "ceph osd set norecover", "ceph osd unset norecover"):
        pause(cluster, host, 12)
        _wait_for_return(cluster, host)
        time.sleep(10)
        assert "degraded" in cluster.lab.ssh(host, "ceph pg stat")
        with delayed_syncs(cluster, host, steps.LONGEST):
            steps.wait_until_observed(cluster, host, "disk-bypassed", 30)
            steps.wait_for_writes(cluster)
            assert "at least 2 minutes" in str(steps.observed(cluster, host)["faults"])
    _wait_for_return(cluster, host)


def lagging(cluster, host):
    """Let a disk take about 0.6 s for each commit, as worn desktop SSDs do. It must keep its copy."""

    def notes():
        return [one for one in steps.diagnosis(cluster)["notes"] if one["issue"] == "disk-lagging"]

    with steps.without_bypass(cluster), delayed_syncs(cluster, host, 0.2):
        time.sleep(60)
        (note,) = wait_for("the note", notes, 120)
        cluster.say(f"  note on {note['host']}: {note['evidence']}")
        assert (note["host"], steps.diagnosis(cluster)["state"]) == (host, "healthy")


def benchmarked(cluster, host):
    """Test a slow disk with a command that silences the OSD's admin socket. The throttle makes each write wait."""
    osd = f"osd.{_first_osd(cluster, host)}"
    throttle = f"ceph config set {osd} bluestore_throttle_bytes 1", f"ceph config rm {osd} bluestore_throttle_bytes"
    with steps.without_bypass(cluster), steps.on_host(cluster, host, *throttle), delayed_syncs(cluster, host, 0.1):
        result = json.loads(cluster.lab.ssh(host, f"timeout 400 ceph tell {osd} bench {120 * 4096} 4096"))
    cluster.say(f"  the benchmark took {result['elapsed_sec']:.0f} s")
    assert result["elapsed_sec"] > 45, "the benchmark has ended before the observer could restart the OSD"


def _group_logs(cluster, host):
    """Return the number of the last write and the length of the log of each placement group."""
    groups = cluster.checker.daemons.ceph(host, "pg ls-by-pool incus")["pg_stats"]
    return {one["pgid"]: (int(one["version"].partition("'")[2]), one["log_size"]) for one in groups}


def _bypass_beyond_the_log(cluster, host):
    """Let a disk hang until the log of no placement group covers its absence, so that it needs a backfill."""
    limits = {"osd_min_pg_log_entries": 10, "osd_max_pg_log_entries": 10, "osd_pg_log_trim_min": 1}
    shorten = "; ".join(f"ceph config set osd {name} {value}" for name, value in limits.items())
    restore = "; ".join(f"ceph config rm osd {name}" for name in limits)

    def is_outlasted():
        cluster.lab.ssh(host, "rados -p incus -N outlast bench 10 write -b 4096 --no-cleanup --max-objects 1000")
        return all(last - length > before[name][0] for name, (last, length) in _group_logs(cluster, host).items())

    with steps.on_host(cluster, host, shorten, restore), delayed_syncs(cluster, host, steps.LONGEST):
        steps.wait_until_observed(cluster, host, "disk-bypassed")
        steps.wait_for_writes(cluster)
        before = _group_logs(cluster, host)
        wait_for("writes beyond the log", is_outlasted, 300)


def needed_after_long_bypass(cluster, host):
    """Lose another host before the disk has returned. The guests wait for its backfill, and lose nothing."""
    _bypass_beyond_the_log(cluster, host)
    steps.lose_power(cluster, cluster.others(host)[-1])


def returned_after_long_bypass(cluster, host):
    """Lose another host after the disk has returned by itself. That costs no more than any loss of a host."""
    _bypass_beyond_the_log(cluster, host)
    _wait_for_return(cluster, host)
    steps.wait_until_healthy(cluster, 400)
    steps.lose_power(cluster, cluster.others(host)[-1])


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
    with delayed_syncs(cluster, host, 1.2):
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
    steps.lose_power(cluster, cluster.others(host)[-1])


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
            stack.enter_context(delayed_syncs(cluster, host, 1.2))
        time.sleep(90)  # A slow disk would be bypassed after a minute.


def other_class(cluster, host):
    """Make the only disk of its class slow, like a hard disk beside SSDs."""
    osd = _first_osd(cluster, host)
    before = cluster.lab.ssh(host, f"ceph osd crush get-device-class {osd}").strip()
    change = f"ceph osd crush rm-device-class {osd} && ceph osd crush set-device-class {{}} {osd}".format
    with steps.on_host(cluster, host, change("archive"), change(before)), steps.without_bypass(cluster):
        with delayed_syncs(cluster, host, 1.2):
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
    pids = [pid for units in ("meshctl-observer.service", "ceph-mon@*") for pid in _processes_of(cluster, host, units)]
    with _delayed(["-f", *(f"-p{pid}" for pid in pids)], steps.LONGEST):
        steps.wait_until_observed(cluster, host, "system-disk-failed")
        steps.wait_for_writes(cluster)
        assert "systemctl poweroff" in steps.check_named(cluster, host, "system disk.*takes more than")
