"""Incidents for `meshctl why`. Each context manager causes a fault on entry, and repairs it on exit."""

import time
from contextlib import contextmanager

from tests.lab.guests import IMAGE, runs, until, wait_for
from tests.lab.healing.outages import STATE
from tests.lab.steps import ceph, cut_off, hardware, others, without_power

IDLE = "#!/bin/sh\ntrap exit PWR\nwhile :; do sleep 1; done\n"
NEIGHBOURS = "[ $(vtysh -c 'show ip ospf neighbor' | grep -c Full) = {} ]"
RATIOS = "ceph osd set-nearfull-ratio {} && ceph osd set-backfillfull-ratio {} && ceph osd set-full-ratio {}"


def create_instances(lab):
    lab.ssh("node1", "sh -s default idle idle", given=IMAGE)
    for name, node in (("web", "node2"), ("db", "node3")):
        lab.ssh(node, f"incus create -q idle {name} --target {node} -s remote </dev/null")
        lab.ssh(node, f"incus file push -q - {name}/sbin/init --mode 755 && incus start {name}", given=IDLE)


def wait_for_ceph(lab):
    until(lab, "node1", "sleep 3; ! ceph health detail | grep -E 'OSD_|MON_DOWN|PG_|POOL_.*FULL'", 300)


def wait_for_takeover(lab, instance, lost):
    wait_for("the takeover", lambda: any(runs(lab, node, instance) for node in others(lost)), 300)
    time.sleep(5)  # Healing logs the restart after the instance runs.


def wait_for_return(lab, node):
    until(lab, node, f"sleep 4; grep -q watching {STATE.split()[1]}", 400)
    until(lab, node, f"ceph config-key get meshctl/healing/{node} | grep 'out.: false' || ! sleep 4", 400)
    wait_for_ceph(lab)


@contextmanager
def power_loss(lab):
    try:
        with without_power(lab, "node2"):
            wait_for_takeover(lab, "web", "node2")
            yield
    finally:
        wait_for_return(lab, "node2")


@contextmanager
def cut_cable(lab, ends=("node1", "node2"), options=()):
    hardware(lab, "cut", *ends, *options)
    try:
        until(lab, ends[0], NEIGHBOURS.format(1), 60)
        time.sleep(8)  # Give the other layers time to log consequences.
        yield
    finally:
        hardware(lab, "heal", *ends)
        until(lab, ends[0], NEIGHBOURS.format(2), 60)


def silent_cable(lab):
    return cut_cable(lab, ("node2", "node3"), ["--silent"])


@contextmanager
def killed_osd(lab, node="node3"):
    lab.ssh(node, "systemctl reset-failed 'ceph-osd@*'; systemctl kill --kill-who=main --signal=KILL 'ceph-osd@*'")
    time.sleep(8)  # Give the monitors time to log that the OSD is down.
    yield
    wait_for_ceph(lab)


@contextmanager
def full_ceph(lab):
    """Lower the limits to 20 MiB above the current usage, and write until Ceph blocks."""
    osd = max(ceph(lab, "osd df")["nodes"], key=lambda one: one["kb_used"])
    lab.ssh("node1", RATIOS.format(*(f"{(osd['kb_used'] + mib * 1024) / osd['kb']:.6f}" for mib in (10, 15, 20))))
    try:
        # One write is not always enough, because the usage includes the OSD's database, which can shrink.
        write = "head -c 80M /dev/urandom | timeout 20 rados -p incus put filler-$$ -"
        until(lab, "node1", f"{write}; sleep 5; ceph health detail | grep OSD_FULL", 120)
        yield
    finally:
        lab.ssh("node1", RATIOS.format(0.85, 0.9, 0.95))
        lab.ssh("node1", "rados -p incus ls | grep ^filler- | xargs rados -p incus rm")
        wait_for_ceph(lab)


@contextmanager
def planned_reboot(lab):
    lab.ok("reboot", lab.topology, "--nodes", "node3", "--yes", timeout=900)
    yield


@contextmanager
def stopped_instance(lab):
    lab.ssh("node1", "incus stop db")
    yield
    lab.ssh("node1", "incus start db")


@contextmanager
def two_faults(lab):
    """Kill an OSD at one end of a cable at the moment when that cable is cut."""
    hardware(lab, "cut", "node1", "node3")
    with killed_osd(lab, "node1"):
        yield
    hardware(lab, "heal", "node1", "node3")
    until(lab, "node1", NEIGHBOURS.format(2), 60)


@contextmanager
def isolated_host(lab):
    lab.ssh("node3", "sysctl net.ipv4.icmp_echo_ignore_all=1")  # Healing waits for a host that answers in the LAN.
    try:
        with cut_off(lab, "node3"):
            wait_for_takeover(lab, "db", "node3")
            yield
    finally:
        lab.ssh("node3", "sysctl net.ipv4.icmp_echo_ignore_all=0")
        wait_for_return(lab, "node3")


INCIDENTS = (
    stopped_instance,
    cut_cable,
    silent_cable,
    killed_osd,
    full_ceph,
    two_faults,
    planned_reboot,
    power_loss,
    isolated_host,
)

FIRST_CAUSES = {
    "stopped_instance": [("instance-stopped", "node3")],
    "cut_cable": [("cable-cut", "node1", "node2")],
    "silent_cable": [("cable-silent", "node2", "node3")],
    "killed_osd": [("daemon-killed", "node3")],
    "full_ceph": [("ceph-full",)],
    "two_faults": [("cable-cut", "node1", "node3"), ("daemon-killed", "node1")],
    "planned_reboot": [("run",)],
    "power_loss": [("host-crash", "node2")],
    "isolated_host": [("host-isolated", "node3")],
}
"""The kind and the hosts of each first cause that `why` must report, and nothing else."""
