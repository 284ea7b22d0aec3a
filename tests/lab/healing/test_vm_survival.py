"""A virtual machine with a TPM survives the loss of its host, and a backup; a CephFS client stays fenced."""

import os
import time

import pyrage
import pytest

from tests.lab.bootstrap.settling import wait_until_healthy
from tests.lab.conftest import ROOT, TRIANGLE, running_lab
from tests.lab.guests import SMALL, Guest, instances, launch_containers, wait_for
from tests.lab.healing.outages import STATE, others, without_power

pytestmark = [pytest.mark.lab, pytest.mark.long]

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
    topology = tmp_path_factory.mktemp("survival") / "my.yaml"
    topology.write_text(f"{(ROOT / TRIANGLE).read_text()}ceph: {{filesystems: {{shared: {{}}}}}}\n")
    for lab in running_lab(f"surv{os.getpid()}", topology=str(topology)):
        assert lab.bootstrap()["ok"]
        yield lab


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
    for other in others("node3"):
        lab.ok("lab", "cut", lab.topology, "node3", other)
    healed = restarted_elsewhere(guest, before)
    for other in others("node3"):
        lab.ok("lab", "heal", lab.topology, "node3", other)
    returned_without_an_outage(guest, *healed)
    lab.ssh("node3", f"! kill -0 {old_tpm}")
    banned = lab.ssh("node1", "ceph osd blocklist ls").split()
    assert (client.strip("[]").removeprefix("v1:").removeprefix("v2:") in banned, "10.50.1.3:0/0" in banned) == (
        True,
        False,
    )


def test_it_boots_from_a_backup_with_its_data(lab, guest, tmp_path):
    identity, key = pyrage.x25519.Identity.generate(), tmp_path / "key"
    key.touch(0o600)
    key.write_text(str(identity))
    before = guest.state()
    backup = lab.report("backup", lab.topology, "--volumes", f"--out={tmp_path}", f"--to={identity.to_public()}")
    guest.assert_clean_volume()
    guest.delete()
    lab.ok("restore-backup", lab.topology, backup["file"], "--yes", f"--age-identity={key}")
    lab.ssh("node1", "incus start vm")
    restored = Guest.reach(lab, "vm")
    booted = restored.state()
    restored.assert_lost_no_write(before)
    lab.ssh("node1", "incus move -q vm --target node1")
    restored.assert_kept_running(booted)
