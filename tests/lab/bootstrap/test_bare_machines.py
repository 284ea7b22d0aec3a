"""Virtual machines on hosts that had nothing but sshd, and the programs that only the lab's full image has."""

import json
import os
import re
import subprocess
import sys

import pytest

from meshctl.lab.image.build import image_path
from tests.lab.conftest import ROOT, TRIANGLE, running_lab
from tests.lab.guests import Guest, launch_containers
from tests.lab.load import NODES
from tests.lab.maintenance.reboots import reboot
from tests.released.source import source_of

pytestmark = [pytest.mark.lab, pytest.mark.long]

# The programs that Incus 6.0 and 7.0 start for instances on Ceph, directories and OVN, read in their source.
INCUS_CALLS = """blkid bridge ceph chattr dnsmasq e2fsck fsfreeze genisoimage getfattr gzip ip losetup mkfs.ext4
mksquashfs modinfo modprobe newuidmap nft ping qemu-img qemu-nbd qemu-system-x86_64.real rbd.real resize2fs rsync
setfacl setfattr sgdisk swtpm swtpm_setup tar tc unsquashfs xz"""
CEPH_CALLS = "blkid cryptsetup findmnt lsblk lvs nvme smartctl udevadm wipefs"
ON_DEMAND = {"btrfs", "ceph-fuse", "radosgw", "radosgw-admin", "rclone"}
"""These are installed where the topology has a pool with that driver, CephFS, object storage or an rclone remote."""


@pytest.fixture(scope="module")
def bare():
    for lab in running_lab(f"barevm{os.getpid()}", "--image", "bare"):
        assert lab.bootstrap()["ok"]
        yield lab


def test_no_program_that_is_called_comes_with_the_full_image_alone(bare):
    installed = set(bare.ssh("node1", "ls /usr/bin /usr/sbin").split())
    assert {*INCUS_CALLS.split(), *CEPH_CALLS.split()} - installed == set()
    image = image_path("full") / "rootfs/usr"
    only_there = {path.name for part in ("bin", "sbin") for path in (image / part).iterdir()} - installed
    sources = (path for top in ("meshctl", "roles") for path in (ROOT / top).rglob("*") if "lab" not in path.parts)
    text = "".join(path.read_text() for path in sources if path.suffix in {".py", ".sh", ".pl", ".j2"})
    assert only_there & set(re.findall(r"[\w.+-]+", text)) <= ON_DEMAND


def test_a_machine_without_options_survives_the_reboot_of_all_hosts(bare):
    guest = Guest.launch(bare, "vm", "")
    before = guest.state()
    report = reboot(bare)
    assert [done["host"] for done in report["rebooted"]] == list(NODES)
    assert [one["action"] for one in report["instances"]] == ["live"]
    guest.assert_kept_running(before)
    guest.assert_clean_volume()
    bare.ssh("node1", "incus config device add vm init disk source=cloud-init:config && incus start vm")


def test_a_cluster_of_the_last_release_gets_virtual_machines_without_an_outage(tmp_path):
    topology = tmp_path / "my.yaml"  # the lab's own rbd needs these two packages
    topology.write_text(f"{(ROOT / TRIANGLE).read_text()}packages: {{extra: [qemu-utils, qemu-block-extra]}}\n")
    for lab in running_lab(f"barevm{os.getpid()}o", "--image", "bare", topology=str(topology)):
        command = [
            sys.executable,
            "-m",
            "meshctl",
            "-o",
            "json",
            f"--lab={lab.name}",
            "bootstrap",
            lab.topology,
            "--yes",
        ]
        old = subprocess.run(
            command, cwd=source_of("a87a43d6", tmp_path), capture_output=True, timeout=1200, check=False
        )
        assert json.loads(old.stdout)["ok"], old.stderr
        assert "not supported" in lab.there("node1", "incus create -q --empty --vm none").stderr
        launch_containers(lab, web="--target node3")
        assert lab.report("status", lab.topology, "--timeout", "30")["state"] == "healthy"
        for command in ("evacuate", "restore"):
            lab.ok(command, lab.topology, "node3", "--yes")
        container = lab.ssh("node1", "incus info web | grep -E '^(PID|Location)'")
        lab.bootstrap()
        Guest.launch(lab, "vm").state()
        assert lab.ssh("node1", "incus info web | grep -E '^(PID|Location)'") == container
        assert lab.bootstrap()["changed"] == 0
