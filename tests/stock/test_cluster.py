"""A cluster of one is built and destroyed on an emulated PC with Debian's stock packages."""

import json
import subprocess

import pytest

from tests.qemu import MARKS
from tests.stock import images, lvm
from tests.stock.lan import ADDRESS, IN_LAN, ROUTER
from tests.stock.machine import DB_DISK, OSD_DISK, SECOND_DISK, create_machine, running

pytestmark = [*MARKS, pytest.mark.stages, pytest.mark.time_limit(hours=3.5)]

BOOTSTRAP = ("bootstrap", "--yes", "--accept-new-host-keys")

_INSTALL_GRUB = """set -e
mkswap /dev/disk/by-partlabel/swap
mkfs.vfat -F 32 /dev/disk/by-partlabel/efi
echo 'PARTLABEL=efi /boot/efi vfat umask=0077 0 1' >>/etc/fstab
echo 'PARTLABEL=swap none swap sw 0 0' >>/etc/fstab
mkdir -p /boot/efi
mount /boot/efi
grub-install
update-grub
"""

_CLUSTER_PACKAGES = "^(ceph|chrony|frr|incus|lvm2|openvswitch|ovn)"

# These roles install the cluster's packages, or are needed by a role that does.
_UP_TO_MONITOR = ("wiring", "wipe", "system", "links", "frr", "firewall", "pki", "time", "ovn", "ceph_packages")
_UP_TO_MONITOR += ("lvm_filter", "ceph_config", "ceph_mon", "incus_packages")

_INSTANCE = """  images:
    debian: {file: ../disks/debian.tar.gz}
  instances:
    c1: {image: debian}
"""

_BY_ID = "/dev/disk/by-id/nvme-QEMU_NVMe_Ctrl_"
_SECOND_OSD = f"{{path: {_BY_ID}second, db: {_BY_ID}db, encrypted: true}}"

_OTHER_CLUSTERS_OSD = """set -e
truncate --size=64M /root/other.img
vgcreate other "$(losetup --find --show /root/other.img)"
lvcreate --name data --size 32M --addtag ceph.osd_id=1 --addtag ceph.type=block --addtag ceph.cluster_fsid=other other
"""


@pytest.fixture(scope="module")
def folder(built):
    """Return the directory of the machine, whose disks each stage leaves to the next."""
    images.build_container_image(built / "debian.tar.gz")
    return create_machine(built.with_name("machine"), built)


def test_boot_loader(folder, built):
    """The host installs GRUB. It has AppArmor and a lease from dhcpcd, and none of the cluster's packages."""
    with running(folder, kernel_from=built) as machine:
        machine.ssh(_INSTALL_GRUB)
        assert machine.output("aa-enabled") == "Yes"
        assert machine.output("basename $(readlink /sys/class/net/enp0s2/device/driver)") == "e1000e"
        _assert_lease_on(machine, "enp0s2")
        installed = machine.output(f"dpkg-query --show | grep -E '{_CLUSTER_PACKAGES}' || true")
        assert not installed, f"the image already has {installed}"
        print("Linux", machine.output("uname -r"))


def test_bridge(folder):
    """The host starts through GRUB, and `bootstrap` moves its lease from the LAN port to the bridge."""
    with running(folder) as machine:
        machine.meshctl(*BOOTSTRAP, "--only", "preflight", "nics")
        _assert_bridge(machine)


def test_packages(folder, record_testsuite_property):
    """The bridge returns after a reboot. `bootstrap` installs the cluster's packages and starts the monitor."""
    with running(folder) as machine:
        _assert_bridge(machine)
        machine.meshctl(*BOOTSTRAP, "--only", *_UP_TO_MONITOR)
        print(machine.output("dpkg-query --show ceph-volume incus"))
        record_testsuite_property("incus", machine.output("incus --version"))


def test_power_loss(folder):
    """The host loses its power at four steps of `ceph-volume lvm prepare`. Each new `bootstrap` starts again."""
    for step in (lvm.bluestore_label, lvm.volume_group, lvm.logical_volume, lvm.first_tags):
        _cut_power_at(folder, OSD_DISK, step)
    assert "ceph.osd_id" not in lvm.committed_metadata(folder / OSD_DISK), "the power was cut too late"


def test_resume(folder):
    """A plain `bootstrap` replaces the partly created OSD, and completes the cluster."""
    with running(folder) as machine:
        machine.meshctl(*BOOTSTRAP)
        _assert_osds(machine, count=1, volumes=1)


def test_container(folder):
    """After a reboot, a container from an image runs under AppArmor, gets a lease from the router and reaches it."""
    with (folder / "meshctl.yaml").open("a") as topology:
        topology.write(_INSTANCE)
    with running(folder) as machine:
        machine.meshctl(*BOOTSTRAP)
        machine.wait_for(f"incus exec c1 -- ping -c 1 {ROUTER}", seconds=600)
        assert machine.output("incus exec c1 -- systemctl is-system-running --wait || true") == "running"
        profile = machine.output("cat /proc/$(incus info c1 | sed -n 's/^PID: //p')/attr/current")
        assert profile.startswith("incus-c1_"), profile
        address = machine.output("incus list c1 --format csv --columns 4").split()[0]
        subprocess.run([*IN_LAN, "ping", "-q", "-c", "1", "-w", "30", address], check=True)
        machine.meshctl("verify", "--wait", "900")  # On the emulated CPU, all gates together can overload Incus.


def test_second_osd(folder):
    """An encrypted OSD with a database device is added, despite power losses, a failure and a killed `bootstrap`."""
    topology = folder / "meshctl.yaml"
    topology.write_text(topology.read_text().replace("_osd]", f"_osd, {_SECOND_OSD}]"))
    _cut_power_at(folder, DB_DISK, lvm.logical_volume)
    _cut_power_at(folder, SECOND_DISK, lvm.luks_header)
    with running(folder) as machine:
        _fail_beside_another_cluster(machine)
        with machine.started_meshctl(*BOOTSTRAP, "--only", "ceph_osd") as process:
            lvm.wait_for_step(folder / SECOND_DISK, lvm.volume_group, process)
        machine.meshctl(*BOOTSTRAP, "--only", "ceph_osd")
        _assert_osds(machine, count=2, volumes=3)
        keys = json.loads(machine.output("ceph config-key ls"))
        assert len([key for key in keys if key.startswith("dm-crypt/")]) == 1, "an abandoned OSD has left its key"


def test_destroy(folder):
    """`destroy` erases the disks, and gives the lease back to the LAN port."""
    with running(folder) as machine:
        machine.meshctl("destroy", "--yes", "stock")
        assert machine.output(f"wipefs --no-act {_BY_ID}osd {_BY_ID}second {_BY_ID}db") == ""
        _assert_lease_on(machine, "enp0s2")


def _fail_beside_another_cluster(machine):
    """Let `ceph-osd --mkfs` fail. A volume of another cluster that has the new OSD's ID must survive that."""
    machine.ssh(_OTHER_CLUSTERS_OSD)
    machine.ssh("mount --bind /usr/bin/false /usr/bin/ceph-osd")
    machine.meshctl(*BOOTSTRAP, "--only", "ceph_osd", status=4)
    machine.ssh("umount /usr/bin/ceph-osd")
    assert "ceph.osd_id=1" in machine.output("lvs --noheadings --options lv_tags other/data")
    machine.ssh("vgremove --yes other && losetup --detach-all")


def _cut_power_at(folder, disk, step):
    """Boot the host, and cut its power when `bootstrap` has taken ceph-volume to that step on the disk."""
    with running(folder) as machine, machine.started_meshctl(*BOOTSTRAP, "--only", "ceph_osd") as process:
        lvm.wait_for_step(folder / disk, step, process)
        machine.cut_power()


def _assert_osds(machine, *, count, volumes):
    """Check that the OSDs are up and have the lowest IDs, and that no attempt has left an ID, a volume or a group."""
    osds = json.loads(machine.output("ceph osd dump --format json"))["osds"]
    assert [(osd["osd"], osd["up"]) for osd in osds] == [(number, 1) for number in range(count)]
    assert machine.output("vgs --noheadings --options lv_count").split() == ["1"] * volumes
    assert machine.output("ls /var/lib/ceph/osd").split() == [f"ceph-{number}" for number in range(count)]


def _assert_lease_on(machine, interface):
    assert machine.output(f"ip -brief -4 address show to {ADDRESS}/32 | cut -d ' ' -f 1") == interface
    assert f"via {ROUTER} dev {interface} proto dhcp" in machine.output("ip route show default")
    assert interface in machine.output("pgrep --list-full dhcpcd")


def _assert_bridge(machine):
    assert machine.output("basename $(readlink /sys/class/net/enp0s2/master)") == "lan"
    _assert_lease_on(machine, "lan")
