"""A virtual machine survives the loss of its host, also during a live migration, and a backup.

It never runs on two hosts, and a CephFS client of a host that was cut off stays fenced.
"""

import time

import pytest

from meshctl.agent.strays import ABANDONED, EVERY
from tests.lab.bootstrap.settling import wait_until_healthy
from tests.lab.guests import SMALL, Guest, instances, launch_containers, runs, until, wait_for
from tests.lab.healing.crash_reports import copies, reports
from tests.lab.healing.outages import STATE, add_default_routes, check_file_system, forget_losses
from tests.lab.nas import write_key
from tests.lab.steps import cut_off, hardware, others, running_cluster, without_power, write_triangle

pytestmark = [pytest.mark.lab, pytest.mark.long]

SLOW = "-c raw.qemu='-global migration.x-max-bandwidth=2M'"
QEMU = "pgrep -f 'qemu-system.*-nam[e] vm '"
MOUNTED = "grep -q /virtual-machines/vm /proc/mounts"
CEPHFS = "ceph: {filesystems: {shared: {}}}\n"
CEPHFS_CLIENT = """
import cephfs, time
client = cephfs.LibCephFS(conffile="/etc/ceph/ceph.conf")
client.mount()
client.write(client.open("/file", "w", 0o644), b"buffered", 0)
open("/run/cephfs-client", "w").write(client.get_addrs())
time.sleep(3600)
"""


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    yield from running_cluster("surv", topology=write_triangle(tmp_path_factory.mktemp("survival"), CEPHFS))


def hosts_where(lab, command, nodes):
    return [node for node in nodes if not lab.there(node, command).returncode]


def lose_source(lab, guest, source, before):
    """Switch the source off, and assert that the guest boots on the only host that has its disks open."""
    survivors = others(source)
    (old,) = (lab.ssh(node, QEMU) for node in hosts_where(lab, QEMU, survivors))
    hardware(lab, "power-off", source)
    began = time.monotonic()

    def restarted():
        pids = [pid for node in survivors if (pid := lab.there(node, QEMU).stdout)]
        assert old not in pids or len(pids) == 1, "the guest runs twice"
        return pids and old not in pids

    wait_for("a new QEMU", restarted, 180)
    print(f"the guest started again after {time.monotonic() - began:.0f} s")
    assert guest.state().boot_id != before.boot_id
    assert hosts_where(lab, MOUNTED, survivors) == [guest.host(survivors[0])]
    guest.assert_lost_no_write(before)
    lab.ssh(survivors[0], "incus config unset vm volatile.evacuate.origin")
    hardware(lab, "power-on", source)
    wait_until_healthy(lab, 600)


class TestLostSource:
    @pytest.fixture(scope="class")
    @classmethod
    def guest(cls, lab):
        yield (guest := Guest.launch(lab, "vm", f"{SMALL} {SLOW} --target node1"))
        guest.delete()
        forget_losses(lab)

    def test_a_slow_migration_is_not_mistaken_for_an_abandoned_one(self, lab, guest):
        before, began = guest.state(), time.monotonic()
        lab.ssh("node1", "timeout 280 incus cluster evacuate -q --force node1")
        assert time.monotonic() - began > ABANDONED + 2 * EVERY
        lab.ssh("node1", "incus config unset vm volatile.evacuate.origin && incus cluster restore -q --force node1")
        guest.assert_kept_running(before)

    def test_the_source_is_lost_before_it_has_recorded_the_new_host(self, lab, guest):
        """The target already runs the guest. That moment is too short to hit, so the test takes the record back."""
        before = guest.state()
        assert guest.host() != "node1"
        statement = "UPDATE instances SET node_id = (SELECT id FROM nodes WHERE name = 'node1')"
        lab.ssh("node1", f'incus admin sql global "{statement}"')
        lose_source(lab, guest, "node1", before)

    def test_the_source_is_lost_while_it_sends_the_memory(self, lab, guest):
        before, source = guest.state(), guest.host()
        lab.ssh("node1", "systemd-run -q incus move vm --target node1")
        until(lab, "node1", "grep -q '\"active\"' /var/log/incus/vm/qemu.qmp.log && " + QEMU, 60)
        time.sleep(5)  # At the limited bandwidth, the target now has only a part of the memory.
        lose_source(lab, guest, source, before)
        guest.assert_clean_volume()


@pytest.fixture(scope="module")
def guest(lab):
    launch_containers(lab, web="--target node3")
    return Guest.launch(lab, "vm", f"{SMALL} --target node3", devices=["tpm tpm"])


def restarted_elsewhere(guest, before):
    began = time.monotonic()
    wait_for("another boot", lambda: guest.state(400).boot_id != before.boot_id, 400)
    print(f"the guest answers again after {time.monotonic() - began:.0f} s")
    assert (guest.host() != "node3", guest.state().previous_boot) == (True, "crashed")
    guest.assert_lost_no_write(before)
    return guest.state(), guest.lab.ssh("node1", "incus info web | grep -E '^(PID|Location)'")


def returned_without_an_outage(guest, healed, container):
    lab = guest.lab
    wait_for("its return", lambda: guest.host() == "node3" and "watching" in lab.there("node3", STATE).stdout, 500)
    guest.assert_kept_running(healed)
    assert lab.ssh("node1", "incus info web | grep -E '^(PID|Location)'") == container
    wait_until_healthy(lab, 180)
    lab.ok("restore", lab.topology, "node3", "--yes")
    assert set(instances(lab).values()) == {("node3", "RUNNING")}


def test_after_a_loss_of_power_it_restarts_elsewhere_and_returns_live(lab, guest):
    before = guest.state()
    with without_power(lab, "node3"):
        healed = restarted_elsewhere(guest, before)
    returned_without_an_outage(guest, *healed)


def test_with_both_cables_cut_nothing_of_the_old_copy_remains(lab, guest):
    lab.ssh("node3", "cat >/run/client.py && systemd-run -q python3 /run/client.py", given=CEPHFS_CLIENT)
    client = wait_for("the CephFS client", lambda: lab.there("node3", "cat /run/cephfs-client").stdout, 60)
    before, old_tpm = guest.state(), lab.ssh("node3", "pgrep -x swtpm").strip()
    crashes = reports(lab)
    add_default_routes(lab, others("node3"))
    with cut_off(lab, "node3"):
        healed = restarted_elsewhere(guest, before)
        assert "10.50.1.3:0/0" in lab.ssh("node1", "ceph osd blocklist ls").split()
        wait_for("the end of the old container", lambda: not runs(lab, "node3", "web"), 90)
    returned_without_an_outage(guest, *healed)
    assert copies(lab) == [("vm", "node3"), ("web", "node3")]
    assert reports(lab) == crashes, "a guard has taken the fencing or a move for a crash"
    assert "meshctl-healing" not in lab.ssh("node1", "nft list tables")
    check_file_system(lab, "node3", "web")
    lab.ssh("node3", f"! kill -0 {old_tpm}")
    banned = lab.ssh("node1", "ceph osd blocklist ls").split()
    assert client.strip("[]").removeprefix("v1:").removeprefix("v2:") in banned
    assert "10.50.1.3:0/0" not in banned


def test_it_boots_from_a_backup_with_its_data(lab, guest, tmp_path):
    before = guest.state()
    backup = lab.report("backup", lab.topology, f"--out={tmp_path}", f"--to={write_key(tmp_path)}")
    guest.assert_clean_volume()
    guest.delete()
    lab.ok("restore-backup", lab.topology, backup["file"], "--yes", f"--age-identity={tmp_path}/key")
    lab.ssh("node1", "incus start vm")
    restored = Guest.reach(lab, "vm")
    booted = restored.state()
    restored.assert_lost_no_write(before)
    lab.ssh("node1", "incus move -q vm --target node1")
    restored.assert_kept_running(booted)
