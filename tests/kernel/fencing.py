"""The stages in which the kernel's RBD and CephFS clients lose their host's place in the cluster."""

import time
from contextlib import contextmanager
from pathlib import Path

from meshctl.lab.hosts.cgroups import host_cgroup
from meshctl.topology import load
from tests.kernel.cluster import CONTAINERS, KERNEL, NEIGHBOURS, WRITER
from tests.lab.advice import follow

REJECTED = "result -108"
"""The end of the RBD driver's message about a request that Ceph has rejected because of the blocklist."""
SWITCH_OFF = 300
"""The seconds after which CephFS evicts a client, unless it returns within a minute of the metadata server."""


@contextmanager
def cut_off(cluster):
    try:
        for other in NEIGHBOURS:
            cluster.hardware("cut", KERNEL, other)
        cluster.wait_for(KERNEL, "the loss of both carriers", "! grep -x 1 /sys/class/net/eth[12]/carrier")
        yield
    finally:
        for other in NEIGHBOURS:
            cluster.hardware("heal", KERNEL, other)


@contextmanager
def paused(cluster):
    """Stop the emulated CPU. The kernel keeps its mappings and its requests, and continues without a warning."""
    freezer = host_cgroup(cluster.lab.name, KERNEL) / "cgroup.freeze"
    cluster.say(f"pausing {KERNEL}")
    freezer.write_text("1")
    try:
        yield
    finally:
        freezer.write_text("0")


def cut(cluster):
    """The host is cut off and healed. No write of the old copy arrives, and the host returns by itself."""
    return _lose_and_return(cluster, cut_off)


def switch(cluster):
    """All hosts lose each other. The writer is silenced, and then continues without a restart."""
    prepare_loss(cluster)
    guest, hosts = cluster.workload.guests[WRITER], (*CONTAINERS, KERNEL)
    cables = [(cable.a.node, cable.b.node) for cable in load(Path(cluster.lab.topology)).cables]
    ends = time.monotonic() + SWITCH_OFF
    try:
        for cable in cables:
            cluster.hardware("cut", *cable)
        cluster.wait_for(KERNEL, "the silence", "journalctl -b -u meshctl-healing | grep 'has cut its instances'")
        assert cluster.workload.request(guest, "state") is None
        time.sleep(max(0, ends - time.monotonic()))
    finally:
        for cable in cables:
            cluster.hardware("heal", *cable)
    began = time.monotonic()
    cluster.check()
    for host in hosts:
        cluster.wait_for(host, f"the end of the silence on {host}", "test ! -e /run/meshctl-silenced")
    assert cluster.location() == KERNEL
    return f"healthy again after {time.monotonic() - began:.0f} s"


def pause(cluster):
    """The host is paused and healed. No write of the old copy arrives, and the host returns by itself."""
    return _lose_and_return(cluster, paused)


def without_healing(cluster):
    """The owner restarts the container of a host that is cut off. `doctor` then finds the host's blocked clients."""
    prepare_loss(cluster)
    boot = cluster.on_kernel("dmesg --clear; cat /proc/sys/kernel/random/boot_id")
    old_copy = cluster.workload.guests[WRITER].boot
    with _healing_stopped(cluster):
        with cut_off(cluster):
            offline = f"incus cluster show {KERNEL} | grep -x 'status: Offline'"
            cluster.wait_for(CONTAINERS[0], "Incus to notice", offline)
            cluster.on_container(f"incus move {WRITER} --target {CONTAINERS[0]} && incus start {WRITER}")
            cluster.check_writer(restarted=True, down=[KERNEL])
            acknowledged = last_records(cluster, old_copy)
        cluster.wait_for(KERNEL, "a rejected write", f"dmesg | grep ' write .*{REJECTED}'")
        cluster.wait_until_healthy()
        found = cluster.diagnosis("blocked-ceph-client")
        follow(cluster.lab, KERNEL, found["fix"])
        cluster.wait_for(KERNEL, "the reboot", f"! grep {boot.strip()} /proc/sys/kernel/random/boot_id")
        cluster.wait_until_healthy()
    check_silenced(cluster, old_copy, acknowledged)
    cluster.write_through_kernel()
    return found["evidence"]


@contextmanager
def _healing_stopped(cluster):
    """Stop the agent that `incus.healing: false` removes. Two bootstraps would take ten minutes."""
    hosts = (*CONTAINERS, KERNEL)
    try:
        for host in hosts:
            cluster.lab.ssh(host, "systemctl disable --now meshctl-healing")
        yield
    finally:
        for host in hosts:
            cluster.lab.ssh(host, "systemctl enable --now meshctl-healing")


def _lose_and_return(cluster, failure):
    prepare_loss(cluster)
    boot = cluster.on_kernel("dmesg --clear; cat /proc/sys/kernel/random/boot_id")
    old_copy = cluster.workload.guests[WRITER].boot
    with failure(cluster):
        away = wait_for_takeover(cluster)
        acknowledged = last_records(cluster, old_copy)
    back = wait_for_return(cluster)
    rejected = rejected_requests(cluster)
    assert any(" write " in line for line in rejected), f"the old copy had no write for Ceph to reject: {rejected}"
    assert cluster.on_kernel("cat /proc/sys/kernel/random/boot_id") == boot
    cluster.check()
    check_silenced(cluster, old_copy, acknowledged)
    return f"taken over after {away:.0f} s, back after {back:.0f} s; Ceph rejected {len(rejected)} requests"


def rejected_requests(cluster):
    return [line for line in cluster.on_kernel("dmesg").splitlines() if line.endswith(REJECTED)]


def check_silenced(cluster, boot, acknowledged):
    """Check that an old copy has written nothing since the takeover.

    A paused host may still report one record that Ceph stored before the pause. The checker finds it on the disk.
    """
    now = last_records(cluster, boot)
    assert all(now[disk] - last <= 1 for disk, last in acknowledged.items()), f"{acknowledged} became {now}"


def last_records(cluster, boot):
    return {one.disk: one.last for one in cluster.workload.history.snapshot().values() if one.boot == boot}


def prepare_loss(cluster):
    """Let the writer use the kernel's clients, and forget earlier losses, after three of which a host stays out."""
    cluster.write_through_kernel()
    cluster.on_container(f"ceph config-key rm meshctl/healing/{KERNEL}")


def wait_for_takeover(cluster):
    """Check that the writer continues on another host with all its records, and return the seconds that this took."""
    began = time.monotonic()
    cluster.check_writer(restarted=True, down=[KERNEL])
    cluster.checker.check_fenced(KERNEL)
    return time.monotonic() - began


def wait_for_return(cluster):
    """Wait until healing has put the host back into service, and return the seconds that this took."""
    began = time.monotonic()
    restored = f"ceph config-key get meshctl/healing/{KERNEL} | grep -q 'out.: false'"
    cluster.wait_for(NEIGHBOURS[0], f"the return of {KERNEL}", restored)
    return time.monotonic() - began
