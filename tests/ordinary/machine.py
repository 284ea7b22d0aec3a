"""A newcomer's machine: Debian with its own kernel, systemd and AppArmor, emulated by QEMU. Root.

Its disk holds a clone of this repository as `make setup` leaves it, and the image of the lab's hosts: it has no network
to take them from. Beside the system it has what the lab must leave alone: a volume group in use, and a bridge.
"""

import asyncio
import re
import shutil
import subprocess
from contextlib import contextmanager

from packaging.requirements import Requirement

from meshctl.lab.image import guest
from meshctl.lab.image.build import ensure
from meshctl.lab.image.rootfiles import RootFiles
from meshctl.lab.releases import BACKPORTS
from tests import qemu
from tests.qemu import ROOT
from tests.vagrant.box import install

PYTHON = {"bookworm": "3.11.2", "trixie": "3.13.5"}
"""Releases of Debian, and the Python that each has."""

_SYSTEM = (
    *(
        "apparmor",
        "dbus",
        "docker.io",
        "e2fsprogs",
        "git",
        "initramfs-tools",
        "kmod",
        "linux-image-amd64",
        "lvm2",
        "make",
    ),
    *("openssh-server", "python3", "python3-venv", "systemd-sysv", "udev"),
)
_LABEL = "ordinary"
_GIB = 24
_PORT = 2212

# Random addresses make QEMU translate a program anew for each start; the rest costs emulated CPUs time for nothing.
_COMMAND_LINE = f"root=LABEL={_LABEL} rw console=ttyS0 mitigations=off norandmaps audit=0 panic=10"
# QEMU 7.2 now and then gets the flags of cmpxchg16b wrong, and Linux dies of it. So the kernel must not use that
# instruction. The CPU keeps it, because the QEMU of the lab's hosts crashes without it.
_COMMAND_LINE += " clearcpuid=cx16"
_CPU = "qemu64,+ssse3,+sse4.1,+sse4.2,+popcnt,+cx16"

# A firewall as its owner wrote it: the machine answers pings and SSH, and forwards nothing.
_FIREWALL = """#!/usr/sbin/nft -f
flush ruleset
table inet filter {
    chain input {
        type filter hook input priority filter; policy drop;
        ct state established,related accept
        iif lo accept
        icmp type echo-request accept
        tcp dport 22 accept
    }
    chain forward { type filter hook forward priority filter; policy drop; }
}
"""

# What is the machine's own: a volume group on a file, with a mounted volume, and a bridge.
_OWN = """#!/bin/sh -e
[ -e /srv/own.disk ] || truncate -s 256M /srv/own.disk
disk=$(losetup --find --show /srv/own.disk)
vgs own >/dev/null 2>&1 || { vgcreate -q own "$disk" && lvcreate -q -n data -L 64M own && mkfs.ext4 -q /dev/own/data; }
vgchange -q -ay own
mkdir -p /srv/own && mount /dev/own/data /srv/own
ip link add br0 type bridge && ip addr add 198.51.100.1/24 dev br0 && ip link set br0 up
"""
_OWN_UNIT = """[Unit]
Description=A volume group and a bridge of the machine's own
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/usr/local/sbin/own
[Install]
WantedBy=multi-user.target
"""


def packages() -> tuple[str, ...]:
    """What the machine needs so that `make setup` has nothing to install there."""
    makefile = (ROOT / "Makefile").read_text().replace("\\\n", " ")
    (listed,) = re.findall(r"^PACKAGES := (.*)$", makefile, re.MULTILINE)
    return tuple(sorted({*_SYSTEM, *listed.split()}))


def build(release, folder):
    """Create the machine's disk, kernel and SSH key in the folder."""
    root, disk = folder / "rootfs", folder / "disk.raw"
    asyncio.run(install(packages(), release, root))
    _configure_system(root, release, qemu.create_key(folder))
    _install_meshctl(root, release)
    _copy_images(root)
    qemu.copy_kernel(root, folder)
    _run("truncate", "-s", f"{_GIB}G", disk)
    _run("mkfs.ext4", "-q", "-F", "-L", _LABEL, "-d", root, disk)
    shutil.rmtree(root)


def _configure_system(root, release, public_key):
    files = RootFiles(root)
    files.folder("root/.ssh", 0o700)
    files.write("root/.ssh/authorized_keys", public_key, 0o600)
    files.write("etc/hostname", f"{release}\n")
    files.write("etc/hosts", f"127.0.0.1 localhost {release}\n")
    files.write("etc/fstab", f"LABEL={_LABEL} / ext4 errors=remount-ro 0 1\n")
    files.write("etc/systemd/network/80-dhcp.network", "[Match]\nName=en*\n\n[Network]\nDHCP=ipv4\n")
    files.write("etc/nftables.conf", _FIREWALL, 0o755)
    files.write("usr/local/sbin/own", _OWN, 0o755)
    files.write("etc/systemd/system/own.service", _OWN_UNIT)
    _run("systemctl", f"--root={root}", "enable", "systemd-networkd.service", "ssh.service", "own.service")
    off = ("docker.service", "docker.socket", "containerd.service", "nftables.service")
    _run("systemctl", f"--root={root}", "disable", *off)


def _locked_for(python):
    """Return the lock file for another Python. pip evaluates markers for the one that it runs on."""
    entries = []
    for entry in (ROOT / "requirements.lock").read_text().replace("\\\n", "").splitlines()[1:]:
        text, separator, hashes = entry.partition(" --hash")
        needed = Requirement(text)
        if needed.marker is None or needed.marker.evaluate({"python_full_version": python}):
            entries.append(f"{needed.name}{needed.specifier}{separator}{hashes}\n")
    return "".join(entries)


def _install_meshctl(root, release):
    """Create the clone and its virtual environment with this machine's CPU, and not with an emulated one."""
    wheels = root / "srv/wheels"
    _run("git", "clone", "-q", ROOT, root / "root/meshctl")
    download = [ROOT / ".venv/bin/pip", "download", "-q", "--no-deps", "--only-binary=:all:"]
    wheels.mkdir(parents=True)
    (wheels / "requirements.txt").write_text(_locked_for(PYTHON[release]))
    wanted = ["--require-hashes", "-r", wheels / "requirements.txt", "-d", wheels]
    _run(*download, f"--python-version={PYTHON[release]}", *wanted)
    offline = ["env", "-i", "HOME=/root", "PATH=/usr/sbin:/usr/bin", "PIP_NO_INDEX=1", "PIP_FIND_LINKS=/srv/wheels"]
    _run("chroot", root, *offline, "make", "-C", "/root/meshctl", "setup")
    shutil.rmtree(wheels)


def _copy_images(root):
    """Copy the images that `make demo` uses."""
    image = asyncio.run(ensure("full", print, BACKPORTS))
    asyncio.run(guest.ensure(print))
    cache = root / image.parent.relative_to("/")
    cache.mkdir(parents=True)
    _run("cp", "-a", image, guest.path(), cache)


@contextmanager
def running(folder, units):
    """Boot from the disk as it was built, with these additional units, and wait until all have started."""
    qemu.create_overlay(folder / "run.qcow2", folder / "disk.raw", "raw")
    options = f"""-machine q35 -accel tcg,thread=multi -cpu {_CPU} -smp 2 -m 8192 -no-reboot
        -serial file:console.log -kernel vmlinuz -initrd initrd.img
        -drive file=run.qcow2,if=virtio,format=qcow2,cache=unsafe
        -netdev user,id=n,restrict=on,hostfwd=tcp:127.0.0.1:{_PORT}-:22 -device virtio-net-pci,netdev=n"""
    command_line = " ".join([_COMMAND_LINE, *(f"systemd.wants={unit}" for unit in units)])
    with qemu.started(folder, [*options.split(), "-append", command_line]) as process:
        machine = qemu.Machine(folder, process, (*qemu.SSH, *qemu.ANY_HOST_KEY, "-p", str(_PORT), "root@127.0.0.1"))
        machine.wait_for(qemu.HAS_STARTED, qemu.BOOT_SECONDS)
        yield machine


def _run(*argv):
    subprocess.run(argv, check=True)
