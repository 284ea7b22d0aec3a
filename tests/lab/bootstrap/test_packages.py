"""Hosts that have nothing but sshd install the packages for real, and then run virtual machines.

The tests share one lab, and run in this order.
"""

import os
import re

import pytest

from meshctl.lab.image.build import image_path
from tests.lab.conftest import ROOT, running_lab
from tests.lab.guests import Guest, wait_for
from tests.lab.steps import hardware, process

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.stages]

# The programs that Incus 6.0 and 7.0 start for instances on Ceph, directories and OVN, read in their source.
INCUS_CALLS = """blkid bridge ceph chattr dnsmasq e2fsck fsfreeze genisoimage getfattr gzip ip losetup mkfs.ext4
mksquashfs modinfo modprobe newuidmap nft ping qemu-img qemu-nbd qemu-system-x86_64.real rbd.real resize2fs rsync
setfacl setfattr sgdisk swtpm swtpm_setup tar tc unsquashfs xz"""
CEPH_CALLS = "blkid cryptsetup findmnt lsblk lvs nvme smartctl udevadm wipefs"
ON_DEMAND = {"btrfs", "ceph-fuse", "radosgw", "radosgw-admin", "rclone"}
"""These are installed where the topology has a pool with that driver, CephFS, object storage or an rclone remote."""


@pytest.fixture(scope="module")
def bare():
    yield from running_lab(f"packages{os.getpid()}", "--image", "bare")


def unpacked(lab, node):
    """Return the number of packages that dpkg has yet to configure."""
    return lab.ssh(node, "dpkg-query", "-W", "-f", "'${db:Status-Status}\\n'").split().count("unpacked")


def test_an_installation_ends_with_its_host(bare):
    """The power goes in the middle of Ceph's packages, when links and routes are there already."""
    assert "not found" in bare.call("lab", "ssh", bare.topology, "node1", "vtysh", "-c", "exit").stderr
    with process(bare, "bootstrap", bare.topology, "--yes") as run:
        wait_for("FRR", lambda: "FRRouting" in bare.there("node2", "vtysh -c 'show version'").stdout, 900)
        wait_for("Ceph", lambda: bare.there("node2", "test -e /usr/bin/ceph-mon").returncode == 0, 900, pause=0.3)
        hardware(bare, "power-off", "node2")
        assert run.wait(900) != 0
    hardware(bare, "power-on", "node2")
    assert unpacked(bare, "node2") > 1


def test_the_next_run_makes_the_cluster_and_a_third_installs_nothing(bare):
    assert bare.bootstrap()["ok"]
    assert unpacked(bare, "node2") == 0
    assert bare.bootstrap()["changed"] == 0


def test_no_program_that_is_called_comes_with_the_full_image_alone(bare):
    installed = set(bare.ssh("node1", "ls /usr/bin /usr/sbin").split())
    assert {*INCUS_CALLS.split(), *CEPH_CALLS.split()} - installed == set()
    image = image_path("full") / "rootfs/usr"
    only_there = {path.name for part in ("bin", "sbin") for path in (image / part).iterdir()} - installed
    sources = (path for top in ("meshctl", "roles") for path in (ROOT / top).rglob("*") if "lab" not in path.parts)
    text = "".join(path.read_text() for path in sources if path.suffix in {".py", ".sh", ".pl", ".j2"})
    assert only_there & set(re.findall(r"[\w.+-]+", text)) <= ON_DEMAND


def test_a_machine_without_options_moves_live_and_starts_with_a_drive_for_cloud_init(bare):
    guest = Guest.launch(bare, "vm", "--target node1")
    before = guest.state()
    bare.ssh("node1", "incus move -q vm --target node2")
    guest.assert_kept_running(before)
    guest.assert_clean_volume()
    bare.ssh("node1", "incus config device add vm init disk source=cloud-init:config && incus start vm")
