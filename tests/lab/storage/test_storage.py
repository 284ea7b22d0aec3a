"""Pools on disks of two classes and a CephFS: made from one file, moved by a later one that says how much that is."""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.lab.conftest import Lab
from tests.lab.steps import TRIANGLE_TEXT, ceph, running_cluster

pytestmark = [pytest.mark.lab, pytest.mark.long]

TWO = "disks: [{path: /dev/sdb, device_class: ssd}, {path: /dev/sdc, device_class: hdd}]"
STATED = """
ceph:
  pool: ssd
  pools: {ssd: {class: ssd, quota: 500GiB}, hdd: {class: hdd}}
  classes: {hdd: {primary_affinity: 0.25}}
  filesystems: {shared: {metadata: {class: ssd}, data: {class: hdd}}}
  encryption: true
  scrub: 22:00-06:00
"""

# $1: who mounts it, $2: a file that is written and read.
MOUNT = """
import cephfs, sys
files = cephfs.LibCephFS(conffile="/etc/ceph/ceph.conf", auth_id=sys.argv[1])
files.mount(filesystem_name=b"shared")
handle = files.open(sys.argv[2], "w+", 0o644)
files.write(handle, b"whole", 0)
files.mkdir("/.snap/" + sys.argv[1], 0o755)
print(files.read(handle, 0, 9).decode())
"""

TOO_EARLY = """
mount --bind /dev/null /etc/ceph/ceph.conf
ip link set eth3 down name late
systemctl restart incus
incus admin waitready
ip link set late name eth3 up
umount /etc/ceph/ceph.conf
"""


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    file = tmp_path_factory.mktemp("storage") / "storage.yaml"
    file.write_text(TRIANGLE_TEXT.replace("disks: [/dev/sdb]", TWO) + STATED)
    yield from running_cluster("pools", topology=str(file))


def rules(lab: Lab) -> dict[str, str]:
    """Pool → its CRUSH rule."""
    names = {one["rule_id"]: one["rule_name"] for one in ceph(lab, "osd crush rule dump")}
    pools = ceph(lab, "osd dump")["pools"]
    return {pool["pool_name"]: names[pool["crush_rule"]] for pool in pools}


def test_everything_is_on_its_class_and_a_second_run_changes_nothing(lab: Lab) -> None:
    assert rules(lab) == {
        "ssd": "ssd_host",
        ".mgr": "ssd_host",
        "hdd": "hdd_host",
        "cephfs.shared.meta": "ssd_host",
        "cephfs.shared.data": "hdd_host",
    }
    assert lab.bootstrap()["changed"] == 0


@pytest.mark.parametrize("who", ["admin", "incus"])
def test_files_are_shared(lab: Lab, who: str) -> None:
    assert lab.ssh("node2", f"timeout 60 python3 - {who} /{who}", given=MOUNT).strip() == "whole"


def test_a_member_that_started_before_ceph_and_its_uplink_is_waited_for(lab: Lab) -> None:
    """As after a power loss."""
    lab.ssh("node2", "sh -e", given=TOO_EARLY)
    done = lab.call("--output", "json", "verify", lab.topology)
    found = {(one["host"], one["what"]) for one in json.loads(done.stdout)["problems"]}
    late = ("storage pool remote", "network UPLINK", "network overlay")
    assert found == {("node2", f"{what} is unavailable on this member") for what in late}
    assert lab.bootstrap()["changed"] == 0
    lab.ssh("node2", "incus storage volume create remote late && incus storage volume delete remote late")


def test_an_evacuated_member_that_started_before_ceph_is_restarted(lab: Lab) -> None:
    """As after a reboot during which the monitors elect a leader for long."""
    lab.ssh("node2", "incus cluster evacuate -q --force node2")
    lab.ssh("node2", "sh -e", given=TOO_EARLY)
    before = lab.ssh("node2", "systemctl show -P MainPID incus")
    lab.ok("restore", lab.topology, "node2", "--yes")
    assert lab.ssh("node2", "systemctl show -P MainPID incus") != before
    lab.ok("verify", lab.topology)


def rebooted_while_ceph_is_silent(lab: Lab) -> None:
    lab.ssh("node1", "ceph osd pause")
    for change in ("power-off", "power-on"):
        lab.ok("lab", change, lab.topology, "node2")


def test_at_boot_incus_waits_for_ceph(lab: Lab) -> None:
    rebooted_while_ceph_is_silent(lab)
    lab.ssh("node1", "sleep 30; ceph osd unpause")
    lab.ssh("node2", "incus admin waitready && incus storage volume create remote soon")
    lab.ssh("node2", "incus storage volume delete remote soon")


def test_but_not_for_ever(lab: Lab) -> None:
    rebooted_while_ceph_is_silent(lab)
    lab.ssh("node2", "timeout 200 incus admin waitready && incus storage volume create local anyhow")
    lab.ssh("node2", "incus storage volume delete local anyhow && ceph osd unpause")
    lab.ok("verify", lab.topology, "--wait", "180")


def test_a_moved_pool_is_planned_with_its_amount_and_moves(lab: Lab, tmp_path: Path) -> None:
    lab.ssh("node1", "rados -p hdd bench 2 write --no-cleanup")
    later = tmp_path / "later.yaml"
    later.write_text(Path(lab.topology).read_text().replace("hdd: {class: hdd}}", "hdd: {class: ssd}}"))
    planned = json.loads(lab.call("--output", "json", "plan", str(later)).stdout)["changes"]
    (change,) = (change for change in planned if not change["step"].startswith("smoke@"))
    assert "pool 'hdd' gets disks of class ssd instead of disks of class hdd (up to" in change["reason"]
    assert lab.report("bootstrap", str(later), "--yes")["ok"]
    assert rules(lab)["hdd"] == "ssd_host"
    assert lab.report("bootstrap", str(later), "--yes")["changed"] == 0
