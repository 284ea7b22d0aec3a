"""The source of a live migration loses power. The guest must run again, and never on two hosts."""

import os
import time

import pytest

from meshctl.agent.strays import ABANDONED, EVERY
from tests.lab.bootstrap.settling import wait_until_healthy
from tests.lab.conftest import running_lab
from tests.lab.guests import SMALL, Guest, until, wait_for

pytestmark = [pytest.mark.lab, pytest.mark.long]

NODES = ("node1", "node2", "node3")
SLOW = "-c raw.qemu='-global migration.x-max-bandwidth=2M'"
QEMU = "pgrep -f 'qemu-system.*-nam[e] vm '"
MOUNTED = "grep -q /virtual-machines/vm /proc/mounts"


@pytest.fixture(scope="module")
def lab():
    for lab in running_lab(f"source{os.getpid()}"):
        assert lab.bootstrap()["ok"]
        yield lab


@pytest.fixture(scope="module")
def guest(lab):
    return Guest.launch(lab, "vm", f"{SMALL} {SLOW} --target node1")


def hosts_where(lab, command, nodes):
    return [node for node in nodes if not lab.there(node, command).returncode]


def lose_source(lab, guest, source, before):
    """Switch the source off, and assert that the guest boots on the only host that has its disks open."""
    survivors = [node for node in NODES if node != source]
    (old,) = (lab.ssh(node, QEMU) for node in hosts_where(lab, QEMU, survivors))
    lab.ok("lab", "power-off", lab.topology, source)
    began = time.monotonic()

    def restarted():
        copies = [pid for node in survivors if (pid := lab.there(node, QEMU).stdout)]
        assert old not in copies or len(copies) == 1, "the guest runs twice"
        return copies and old not in copies

    wait_for("a new QEMU", restarted, 180)
    print(f"the guest started again after {time.monotonic() - began:.0f} s")
    assert guest.state().boot_id != before.boot_id
    assert hosts_where(lab, MOUNTED, survivors) == [guest.host(survivors[0])]
    guest.assert_lost_no_write(before)
    lab.ssh(survivors[0], "incus config unset vm volatile.evacuate.origin")
    lab.ok("lab", "power-on", lab.topology, source)
    wait_until_healthy(lab, 600)


def test_a_slow_migration_is_not_mistaken_for_an_abandoned_one(lab, guest):
    before, began = guest.state(), time.monotonic()
    lab.ssh("node1", "timeout 280 incus cluster evacuate -q --force node1")
    assert time.monotonic() - began > ABANDONED + 2 * EVERY
    lab.ssh("node1", "incus config unset vm volatile.evacuate.origin && incus cluster restore -q --force node1")
    guest.assert_kept_running(before)


def test_the_source_is_lost_before_it_has_recorded_the_new_host(lab, guest):
    """The target already runs the guest. That moment is too short to hit, so the test takes the record back."""
    before = guest.state()
    assert guest.host() != "node1"
    statement = "UPDATE instances SET node_id = (SELECT id FROM nodes WHERE name = 'node1')"
    lab.ssh("node1", f'incus admin sql global "{statement}"')
    lose_source(lab, guest, "node1", before)


def test_the_source_is_lost_while_it_sends_the_memory(lab, guest):
    before, source = guest.state(), guest.host()
    lab.ssh("node1", "systemd-run -q incus move vm --target node1")
    until(lab, "node1", "grep -q '\"active\"' /var/log/incus/vm/qemu.qmp.log && " + QEMU, 60)
    time.sleep(5)  # At the limited bandwidth, the target now has only a part of the memory.
    lose_source(lab, guest, source, before)
    guest.assert_clean_volume()
