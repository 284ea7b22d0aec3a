"""Nothing that merely looks like the loss of a host causes a marking, and Incus works on a host that returns."""

import time

import pytest

from tests.lab import stalls
from tests.lab.advice import doctor, follow
from tests.lab.bootstrap.settling import wait_until_healthy
from tests.lab.guests import wait_for
from tests.lab.healing.false_alarms import guest_boots, without_reaction
from tests.lab.steps import NODES, frozen, hardware, others, running_cluster

pytestmark = [pytest.mark.lab, pytest.mark.long]

BEYOND_DELAY = 15
"""The seconds within which a wrong marking or takeover would begin. Their absence has no event to wait for."""
ONE_ELECTION = 4
"""The epochs that one election may take, if two monitors call it."""
INTERRUPT_PEERING = r"""
import json, rados, subprocess, time
def queue(verb):
    lines = "".join(f"qdisc {verb} dev {nic} root pfifo limit 0\n" for nic in ("eth1", "eth2"))
    subprocess.run(["tc", "-batch", "-"], input=lines, text=True, check=True)
with rados.Rados(conffile="/etc/ceph/ceph.conf") as ceph:
    ceph.mon_command(json.dumps({"prefix": "osd pool create", "pool": "peering", "pg_num": 4}), b"")
    queue("add")
    time.sleep(9)
    queue("del")
"""


@pytest.fixture(scope="module")
def lab():
    yield from running_cluster("loss")


@pytest.fixture(scope="module")
def writers(lab):
    stalls.create_image(lab)
    with stalls.writing(lab, NODES):
        yield


def cut_cable(lab, *options):
    hardware(lab, "cut", "node1", "node3", *options)
    time.sleep(BEYOND_DELAY)
    hardware(lab, "heal", "node1", "node3")


def restart_frr(lab):
    for node in NODES:
        lab.ssh(node, "systemctl restart frr")
        time.sleep(BEYOND_DELAY)


def stall_daemons(lab):
    """The lab cannot slow down a disk, so the daemons that would wait for it stop for a second at a time."""
    signal = "pkill -{} -x 'ceph-(mon|osd)'"
    lab.ssh(
        "node2", f"for _ in $(seq 40); do {signal.format('STOP')}; sleep 1; {signal.format('CONT')}; sleep 0.2; done"
    )


def recover_at_full_speed(lab):
    lab.ssh("node1", "ceph config set osd osd_mclock_profile high_recovery_ops")
    lab.ssh("node1", "ceph osd pool create spare 8 && ceph osd pool application enable spare rbd")
    lab.ssh("node1", "ceph osd pool set spare size 2 && rados -p spare bench 10 write --no-cleanup >/dev/null")
    lab.ssh("node1", "ceph osd pool set spare size 3")


ALARMS = {
    "cut cable": cut_cable,
    "silent cable": lambda lab: cut_cable(lab, "--silent"),
    "one-way cable": lambda lab: cut_cable(lab, "--one-way"),
    "restart of FRR": restart_frr,
    "slow disk": stall_daemons,
    "recovery": recover_at_full_speed,
}


@pytest.mark.parametrize("alarm", ALARMS.values(), ids=ALARMS)
def test_a_false_alarm_causes_no_marking_and_no_healing(lab, writers, alarm):
    with without_reaction(lab, ONE_ELECTION * len(NODES) if alarm is restart_frr else 0):
        alarm(lab)


def test_an_interruption_of_nine_seconds_restarts_no_guest(lab, writers):
    """A new pool makes the OSD peer, so that it may leave a request in its monitor that Ceph never answers."""
    boots = guest_boots(lab)
    lab.ssh("node3", "python3 -", given=INTERRUPT_PEERING)
    lab.ssh("node1", "ceph osd pool application enable peering rbd")
    time.sleep(2 * BEYOND_DELAY)
    wait_until_healthy(lab, 300)
    assert guest_boots(lab) == boots


def incus_source_ports(lab):
    sockets = lab.ssh("node1", "ss -tnH dport = :8443 and not dst 10.50.1.1").splitlines()
    return {line.split()[3].rpartition(":")[2] for line in sockets}


@pytest.mark.parametrize("failure", [stalls.silent_cables, frozen])
def test_incus_commands_end_on_a_host_that_returns(lab, failure):
    """The filter keeps the old connections silent, as TCP's backoff does if a packet was under way at the cut."""
    old = incus_source_ports(lab)
    ports = ", ".join(old)
    chain = f"chain out {{ type filter hook output priority 0; tcp sport {{ {ports} }} drop; }}"
    lab.ssh("node1", "nft -f -", given=f"table inet backoff {{ {chain}; }}\n")
    try:
        with failure(lab, "node1"):
            time.sleep(8)  # The others close their connections after 4 s, and healing would begin after 10 s.
        time.sleep(1 if failure is frozen else 0)  # A frozen host must first read the beacons.
        assert not old & incus_source_ports(lab)
        wait_until_healthy(lab, 60)
        for node in others("node1"):
            lab.ssh("node1", f"timeout 30 incus create -q --empty probe --target {node} </dev/null")
            lab.ssh("node1", "timeout 30 incus delete probe")
    finally:
        lab.ssh("node1", "nft delete table inet backoff")


def test_unequal_timers_are_reported_and_the_advice_repairs_them(lab):
    lab.ssh("node1", "ceph config set mon.node2 mon_election_timeout 2")
    (problem,) = wait_for("the problem", lambda: doctor(lab, 60)["problems"], 60)
    assert (problem["host"], "different timers" in problem["what"]) == ("node2", True)
    follow(lab, "node1", problem["advice"], "--yes")
    assert doctor(lab, 60)["state"] == "healthy"
