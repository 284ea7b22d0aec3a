"""`vagrant/build-box` builds a Vagrant box for libvirt from Debian packages. It needs root.

The box has the packages of the lab's image, with Incus from the backports, and a kernel. It has no boot loader, because
libvirt starts the kernel directly. The box and its kernel are installed where every user and QEMU can read them.
"""

import argparse
import asyncio
import hashlib
import json
import os
import shutil
import sys
import tarfile
from collections.abc import Sequence
from dataclasses import asdict, dataclass
from pathlib import Path
from tempfile import TemporaryDirectory

from meshctl.errors import MeshctlError
from meshctl.lab.errors import LabError
from meshctl.lab.image import build as lab_image
from meshctl.lab.image.recipe import recipe
from meshctl.lab.image.rootfiles import RootFiles
from meshctl.lab.proc import run
from meshctl.lab.releases import BACKPORTS, RELEASES
from meshctl.services.apt.distributions import POOLS

BOXES = Path("/var/lib/libvirt/boot/meshctl")
CURRENT, FILE = "current", "trixie.box"
"""The link in BOXES to the directory of the newest box, and the box in it. vagrant/machines.rb has the same names."""
BOOT_FILES = ("vmlinuz", "initrd.img")
LABEL = "mesh-root"
GIB = 10
"""Size of the system's disk. Ceph's health is a warning where less than 30 % of it are free; the packages take 1.5."""

# Without AppArmor's programs: under plain emulation they take two minutes of every boot.
KERNEL = ("initramfs-tools", "linux-image-amd64")

# net.ifnames=0: eth0, eth1, … in the order of the PCI bus. mitigations=off: against Meltdown the kernel changes page
# tables at every system call, after which an emulated CPU has to look up every page again; nothing in these machines
# is secret. norandmaps: QEMU translates a program anew for every address that it is loaded at, so with random ones for
# every process; without them one starts in a fifth of the time. psi=0: the averages of how long each service has waited
# take a tenth of it. audit=0: the journal would get six lines of every sudo.
# panic=10: a machine whose kernel died comes back, as a server in a rack does.
COMMAND_LINE = f"root=LABEL={LABEL} rw console=ttyS0 net.ifnames=0 mitigations=off norandmaps psi=0 audit=0 panic=10"

# Role ceph_config has the mgr's modules compiled where nobody has done it, which takes an emulated CPU 90 s.
# With an inode for each 16 KiB the kernel writes 160 MB of empty tables into every instance's root disk on Ceph.
# Without pam_systemd a login doesn't start a systemd of its own for the user, 7 s of an emulated CPU.
INSIDE = (
    "useradd --create-home --shell /bin/bash vagrant",
    "pam-auth-update --disable systemd",
    "python3 -W ignore -m compileall -q /usr/share/ceph/mgr",
    "sed -i 's/inode_ratio = 16384/inode_ratio = 1048576/' /etc/mke2fs.conf",
)

# Every command of meshctl is one sudo. Without a pty, a session and a log line, sudo becomes the command instead of
# watching over it (sudoers(5), use_pty), which spares an emulated CPU half a second.
_SUDOERS = """vagrant ALL=(ALL:ALL) NOPASSWD: ALL
Defaults:vagrant !use_pty, !pam_session, !pam_setcred, !syslog
"""

_KEYS = ("/usr/share/rubygems-integration/all/gems/vagrant-*/keys/vagrant.pub", "/opt/vagrant/**/keys/vagrant.pub")
_SECONDS = 3600

# No RSA key: an emulated CPU looks for its primes for a minute. ECDSA is what the Ruby of Vagrant knows for sure.
_HOST_KEYS = """[Unit]
Description=Make this machine's SSH host keys, once
ConditionPathExists=!/etc/ssh/ssh_host_ed25519_key
Before=ssh.service

[Service]
Type=oneshot
ExecStart=/usr/bin/ssh-keygen -q -t ed25519 -N "" -f /etc/ssh/ssh_host_ed25519_key
ExecStart=/usr/bin/ssh-keygen -q -t ecdsa -N "" -f /etc/ssh/ssh_host_ecdsa_key

[Install]
WantedBy=multi-user.target
"""

# Linux deals out sda, sdb, … in the order in which it happens to be done with the disks (`sd` probes them side by side,
# and no parameter forbids it): the system was sdb on two hosts of five. A disk bound by hand gets the next free letter.
LETTERS = "etc/initramfs-tools/scripts/local-top/letters"
_DEAL = f"""#!/bin/sh
[ "$1" != prereqs ] || exit 0
seconds=60
until [ -e /dev/disk/by-label/{LABEL} ] || [ $seconds = 0 ]; do sleep 1; seconds=$((seconds - 1)); done
udevadm settle
cd /sys/bus/scsi/drivers/sd || exit 0
set -- [0-9]*
for disk; do echo "$disk" >unbind; done
for disk; do echo "$disk" >bind; done
udevadm settle
"""

# An active logical volume holds its disk, which can't be unbound then: `letters` waited without an end, and so did the
# next boot of every machine with an OSD. The initramfs leaves the volumes to the system, which activates them anyhow.
NO_LVM = "etc/initramfs-tools/hooks/no-lvm"
_WITHOUT = """#!/bin/sh
[ "$1" = prereqs ] || rm -f "$DESTDIR"/usr/lib/udev/rules.d/69-lvm.rules
"""

FILES = {
    LETTERS: _DEAL,
    NO_LVM: _WITHOUT,
    "etc/fstab": f"LABEL={LABEL} / ext4 errors=remount-ro 0 1\n",
    "etc/hosts": "127.0.0.1 localhost\n::1 localhost ip6-localhost ip6-loopback\n",
    "etc/default/locale": "LANG=C.UTF-8\n",
    # While it boots or starts Ceph and Incus, an emulated machine needs more than systemd's 90 s for one daemon of OVN.
    "etc/systemd/system.conf.d/box.conf": "[Manager]\nDefaultTimeoutStartSec=15min\n",
    # Members of an Incus cluster have 2 s to answer a heartbeat, most of which is cryptography. Objects of 32 MiB: to
    # delete an image of 10 GiB, `rbd` asks for each of its objects, which took two minutes with the usual 4 MiB.
    # After a boot Incus may need longer than the ten minutes of its unit for the way to its database.
    "etc/systemd/system/incus.service.d/box.conf": (
        "[Service]\nNice=-15\nCPUWeight=1000\nTimeoutStartSec=30min\nEnvironment=CEPH_ARGS=--rbd-default-order=25\n"
    ),
    # One emulated CPU is always busy. With its usual weight, meshctl.slice would starve Incus and systemd.
    "etc/systemd/system/meshctl.slice.d/box.conf": "[Slice]\nCPUWeight=100\n",
    # Incus kills a `rbd` of its own that has no answer after 10 s, while a manager's reports take all of the CPU.
    "etc/systemd/system/ceph-mon@.service.d/box.conf": "[Service]\nNice=-12\n",
    "etc/systemd/system/ceph-osd@.service.d/box.conf": "[Service]\nNice=-12\n",
    "etc/machine-id": "",  # systemd makes one at the first boot
    # The image is as its packages left it: no ldconfig, sysusers and so on at the first boot (systemd-update-done(8)).
    "etc/.updated": "",
    "var/.updated": "",
    "etc/sudoers.d/vagrant": _SUDOERS,
    # Only the first NIC: the others are for cables, and nobody but meshctl configures them.
    "etc/systemd/network/80-box.network": "[Match]\nName=eth0\n\n[Network]\nDHCP=ipv4\n",
    "etc/systemd/system/box-host-keys.service": _HOST_KEYS,
    # A login must not wait for a DNS server that isn't there; and the connection comes through no firewall.
    "etc/ssh/sshd_config.d/box.conf": "UseDNS no\nPasswordAuthentication no\n",
}

# The socket as well: Vagrant asks without a pause as long as port 22 refuses, which takes half of the CPUs' time.
ENABLED = ("systemd-networkd.service", "ssh.socket", "ssh.service", "box-host-keys.service")
# What waits for a network that nobody configures before meshctl, or keeps an emulated machine busy.
MASKED = (
    *("systemd-networkd-wait-online.service", "apt-daily.timer", "apt-daily-upgrade.timer", "e2scrub_all.timer"),
    *("man-db.timer", "dpkg-db-backup.timer", "e2scrub_reap.service", "nvmf-autoconnect.service"),
)


@dataclass(frozen=True, slots=True)
class Box:
    """The recipe of the box. Its hash names the directory with the box, the kernel and the initrd."""

    packages: tuple[str, ...] = tuple(sorted({*recipe("full", BACKPORTS).packages, *KERNEL, *POOLS["lvm"]}))
    files: tuple[tuple[str, str], ...] = tuple(sorted(FILES.items()))
    enabled: tuple[str, ...] = ENABLED
    masked: tuple[str, ...] = MASKED
    inside: tuple[str, ...] = INSIDE
    release: str = BACKPORTS
    """A key of `meshctl.lab.releases.RELEASES`."""
    command_line: str = COMMAND_LINE
    gib: int = GIB

    @property
    def hash(self) -> str:
        """Changes with every part of the recipe."""
        return hashlib.sha256(json.dumps(asdict(self), sort_keys=True).encode()).hexdigest()[:12]

    @property
    def directory(self) -> Path:
        return BOXES / self.hash

    def metadata(self) -> dict[str, object]:
        """What vagrant-libvirt reads (its box format, version 1)."""
        return {"provider": "libvirt", "format": "qcow2", "virtual_size": self.gib}

    def vagrantfile(self) -> str:
        """The box's own settings, under those of whoever uses it."""
        return (
            'Vagrant.configure("2") do |config|\n'
            "  config.vm.provider :libvirt do |libvirt|\n"
            f'    libvirt.kernel = "{self.directory}/vmlinuz"\n'
            f'    libvirt.initrd = "{self.directory}/initrd.img"\n'
            f'    libvirt.cmd_line = "{self.command_line}"\n'
            "  end\nend\n"
        )


def public_key() -> str:
    """The key that every new box believes; Vagrant replaces it by one of the machine's own at the first `up`."""
    for pattern in _KEYS:
        for path in sorted(Path("/").glob(pattern.lstrip("/"))):
            return path.read_text().strip()
    raise LabError(
        "Vagrant's public key is not on this machine", advice="apt-get install vagrant (make vagrant-packages)"
    )


async def build(box: Box) -> None:
    """Build the box and its boot files in `box.directory`. The box gets its name last, when everything is complete."""
    work = box.directory / "building"
    lab_image._remove(work)
    work.mkdir(parents=True)
    _say(f"installing {len(box.packages)} packages and what they need")
    inside = [f'--customize-hook=chroot "$1" {command}' for command in box.inside]
    await install(box.packages, box.release, work / "rootfs", *inside)
    _finish(box, work / "rootfs")
    _say("making the disk")
    await _disk(box, work)
    (work / "metadata.json").write_text(json.dumps(box.metadata()))
    (work / "Vagrantfile").write_text(box.vagrantfile())
    with tarfile.open(work / FILE, "w") as tar:
        for name in ("metadata.json", "Vagrantfile", "box.img"):
            tar.add(work / name, name)
    for name in (*BOOT_FILES, FILE):
        (work / name).rename(box.directory / name)
    shutil.rmtree(work)


async def install(packages: Sequence[str], release: str, root: Path, *options: str) -> None:
    """Install a release of the lab with these packages from this machine's mirrors. `options` are mmdebstrap's."""
    argv = ["--variant=apt", f"--include={','.join(packages)}", *options]
    with TemporaryDirectory(prefix="meshctl-box-") as scratch:
        if RELEASES[release].second_suite:
            argv.append(lab_image._backports(RELEASES[release], Path(scratch, "preference")))
        await lab_image.mmdebstrap(RELEASES[release].codename, str(root), argv, Path(scratch))


def _finish(box: Box, root: Path) -> None:
    """Take out what must differ between machines, put in what Vagrant expects."""
    for key in (root / "etc/ssh").glob("ssh_host_*"):
        key.unlink()
    for name in (
        "etc/hostname",
        "etc/resolv.conf",
        "etc/apt/apt.conf.d/99mmdebstrap",
        "etc/openvswitch/system-id.conf",
    ):
        (root / name).unlink(missing_ok=True)
    files = RootFiles(root)
    for name, text in box.files:
        files.write(name, text, 0o440 if name.startswith("etc/sudoers.d/") else 0o644)
    for script in (LETTERS, NO_LVM):
        (root / script).chmod(0o755)
    owner = (root / "home/vagrant").stat().st_uid
    files.folder("home/vagrant/.ssh", 0o700, owner)
    files.write("home/vagrant/.ssh/authorized_keys", f"{public_key()}\n", 0o600)
    shutil.chown(root / "home/vagrant/.ssh/authorized_keys", owner, owner)
    units = root / "etc/systemd/system"
    for unit in box.masked:
        (units / unit).unlink(missing_ok=True)
        (units / unit).symlink_to("/dev/null")


async def _disk(box: Box, work: Path) -> None:
    """One file system without partitions; the zeros of the raw file take no space, the qcow2 is compressed."""
    root, raw = work / "rootfs", work / "raw"
    await run(["systemctl", f"--root={root}", "enable", *box.enabled])
    await run(["chroot", str(root), "update-initramfs", "-u"], seconds=_SECONDS)
    for name in BOOT_FILES:
        (file,) = (root / "boot").glob(f"{name}-*")
        shutil.copyfile(file, work / name)
    await run(["truncate", "-s", f"{box.gib}G", str(raw)])
    await run(["mkfs.ext4", "-q", "-F", "-L", LABEL, "-d", str(root), str(raw)], seconds=_SECONDS)
    shutil.rmtree(root)
    convert = ["qemu-img", "convert", "-c", "-f", "raw", "-O", "qcow2", "-o", "compression_type=zstd"]
    await run([*convert, str(raw), str(work / "box.img")], seconds=_SECONDS)
    raw.unlink()


def publish(directory: Path) -> None:
    """Make the box in a directory the current one for all users.

    Earlier boxes are deleted. Their kernels stay, because existing machines boot them.
    """
    for one in (directory.parent, directory):
        one.chmod(0o755)
    for name in (*BOOT_FILES, FILE):
        (directory / name).chmod(0o644)
    link = directory.with_name(CURRENT)
    link.unlink(missing_ok=True)
    for earlier in directory.parent.glob(f"*/{FILE}"):
        if earlier.parent != directory:
            earlier.unlink()
    link.symlink_to(directory.name)


def _say(text: str) -> None:
    print(text, file=sys.stderr, flush=True)


def main(words: Sequence[str]) -> int:
    """0 when the box is there."""
    parser = argparse.ArgumentParser(prog="vagrant/build-box", description=__doc__)
    parser.add_argument("--again", action="store_true", help="build it although it is there")
    parser.add_argument("--recipe", action="store_true", help="print what it is made of, and build nothing")
    given = parser.parse_args(words)
    box = Box()
    if given.recipe:
        print(json.dumps({"hash": box.hash, **asdict(box), "metadata": box.metadata()}, indent=1))
        return 0
    if os.geteuid() != 0:
        _say("error: only root can build the box\nRun `sudo make vagrant-box`.")
        return 1
    try:
        if given.again or not (box.directory / FILE).exists():
            asyncio.run(build(box))
    except MeshctlError as error:
        _say(f"error: {error.message}\n{error.advice}")
        return 1
    publish(box.directory)
    print(box.directory / FILE)
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
