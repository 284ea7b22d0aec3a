"""A newcomer's machine: Debian with its own kernel, systemd and AppArmor, emulated by QEMU. Root.

Its disk holds a clone of this repository as `make setup` leaves it, and the image of the lab's hosts: it has no network
to take them from. Beside the system it has what the lab must leave alone: a volume group in use, and a bridge.
"""

import os
import re
import shutil
import signal
import subprocess
import time
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path

from meshctl.lab.image import guest
from meshctl.lab.image.build import image_path
from meshctl.lab.image.recipe import recipe
from meshctl.lab.image.rootfiles import RootFiles
from tests.vagrant.box import install

ROOT = Path(__file__).resolve().parents[2]
PYTHON = {"bookworm": "3.11", "trixie": "3.13"}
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


class MachineError(Exception):
    """The machine can't be built, doesn't answer, or a command in it failed."""


def packages() -> tuple[str, ...]:
    """What the machine needs so that `make setup` has nothing to install there."""
    makefile = (ROOT / "Makefile").read_text().replace("\\\n", " ")
    (listed,) = re.findall(r"^PACKAGES := (.*)$", makefile, re.MULTILINE)
    return tuple(sorted({*_SYSTEM, *listed.split()}))


@dataclass
class Machine:
    """One machine; its disk, kernel and key lie in `folder`."""

    release: str
    folder: Path
    port: int
    memory: int = 8192
    _process: subprocess.Popen[bytes] | None = field(default=None, repr=False)

    @property
    def disk(self) -> Path:
        """The disk as it was built; runs write to a copy on top of it."""
        return self.folder / "disk.raw"

    async def build(self) -> None:
        """Make the disk; an interrupted build leaves none."""
        self.folder.mkdir(parents=True, exist_ok=True)
        root = self.folder / "rootfs"
        shutil.rmtree(root, ignore_errors=True)
        await install(packages(), self.release, root)
        self._furnish(root)
        for name in ("vmlinuz", "initrd.img"):
            (kernel,) = (root / "boot").glob(f"{name}-*")
            shutil.copyfile(kernel, self.folder / name)
        building = self.folder / "building.raw"
        _run(["truncate", "-s", f"{_GIB}G", str(building)])
        _run(["mkfs.ext4", "-q", "-F", "-L", _LABEL, "-d", str(root), str(building)])
        shutil.rmtree(root)
        building.rename(self.disk)

    def _furnish(self, root: Path) -> None:
        key = self.folder / "key"
        if not key.exists():
            _run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", str(key)])
        files = RootFiles(root)
        files.folder("root/.ssh", 0o700)
        files.write("root/.ssh/authorized_keys", key.with_suffix(".pub").read_text(), 0o600)
        files.write("etc/hostname", f"{self.release}\n")
        files.write("etc/hosts", f"127.0.0.1 localhost {self.release}\n")
        files.write("etc/fstab", f"LABEL={_LABEL} / ext4 errors=remount-ro 0 1\n")
        files.write("etc/systemd/network/80-dhcp.network", "[Match]\nName=en*\n\n[Network]\nDHCP=ipv4\n")
        files.write("etc/nftables.conf", _FIREWALL, 0o755)
        files.write("usr/local/sbin/own", _OWN, 0o755)
        files.write("etc/systemd/system/own.service", _OWN_UNIT)
        _run(["systemctl", f"--root={root}", "enable", "systemd-networkd.service", "ssh.service", "own.service"])
        off = ("docker.service", "docker.socket", "containerd.service", "nftables.service")
        _run(["systemctl", f"--root={root}", "disable", *off])
        self._install_meshctl(root)

    def _install_meshctl(self, root: Path) -> None:
        """The clone and its virtual environment, made by this machine's CPU and not by an emulated one."""
        wheels, clone = root / "srv/wheels", root / "root/meshctl"
        _run(["git", "clone", "-q", str(ROOT), str(clone)])
        download = [str(ROOT / ".venv/bin/pip"), "download", "-q", "--no-deps", "--only-binary=:all:"]
        wanted = ["--require-hashes", "-r", str(ROOT / "requirements.lock"), "-d", str(wheels)]
        _run([*download, f"--python-version={PYTHON[self.release]}", *wanted])
        offline = ["env", "-i", "HOME=/root", "PATH=/usr/sbin:/usr/bin", "PIP_NO_INDEX=1", "PIP_FIND_LINKS=/srv/wheels"]
        _run(["chroot", str(root), *offline, "make", "-C", "/root/meshctl", "setup"])
        shutil.rmtree(wheels)
        image = image_path("full")
        if not image.is_dir():
            raise MachineError(f"the lab's image {recipe('full').hash} is missing: run `make images`")
        (root / image.relative_to("/")).parent.mkdir(parents=True)
        _run(["cp", "-a", str(image), str(guest.path()), str(root / image.parent.relative_to("/"))])

    def start(self, *units: str) -> None:
        """Boot from the disk as it was built, with these units as well, until all are started."""
        top = self.folder / "run.qcow2"
        _run(["qemu-img", "create", "-q", "-f", "qcow2", "-F", "raw", "-b", str(self.disk), str(top)])
        wants = " ".join(f"systemd.wants={unit}" for unit in units)
        argv = ["qemu-system-x86_64", "-machine", "q35", "-accel", "tcg,thread=multi", "-cpu", _CPU, "-smp", "2"]
        argv += ["-m", str(self.memory), "-display", "none", "-serial", f"file:{self.folder / 'console.log'}"]
        argv += ["-kernel", str(self.folder / "vmlinuz"), "-initrd", str(self.folder / "initrd.img")]
        argv += ["-append", f"{_COMMAND_LINE} {wants}".strip(), "-no-reboot"]
        argv += ["-drive", f"file={top},if=virtio,format=qcow2,cache=unsafe"]
        argv += ["-netdev", f"user,id=n,restrict=on,hostfwd=tcp:127.0.0.1:{self.port}-:22"]
        argv += ["-device", "virtio-net-pci,netdev=n"]
        self._process = subprocess.Popen(argv, stdin=subprocess.DEVNULL, start_new_session=True)
        (self.folder / "pid").write_text(str(self._process.pid))
        self._wait()
        self.run("systemctl is-system-running --wait", check=False)

    def _wait(self) -> None:
        deadline = time.monotonic() + 1200
        while time.monotonic() < deadline:
            if self.run("true", seconds=60, check=False).returncode == 0:
                return
            if self._process and self._process.poll() is not None:
                raise MachineError(f"the machine went off; see {self.folder / 'console.log'}")
            time.sleep(2)
        raise MachineError(f"SSH doesn't answer; see {self.folder / 'console.log'}")

    def write(self, path: str, text: str) -> None:
        """A file in the machine."""
        self.run(f"cat >{path}", given=text)

    def run(
        self, command: str, *, given: str = "", seconds: float = 600, check: bool = True
    ) -> subprocess.CompletedProcess[str]:
        """A shell command in the machine; what it prints goes to `log` as well."""
        ssh = ["ssh", "-i", str(self.folder / "key"), "-p", str(self.port), "-o", "StrictHostKeyChecking=no"]
        ssh += ["-o", "UserKnownHostsFile=/dev/null", "-o", "LogLevel=ERROR", "-o", "ServerAliveInterval=30"]
        ssh += ["-o", "ConnectTimeout=30", "root@127.0.0.1", command]
        try:
            done = subprocess.run(ssh, input=given, capture_output=True, text=True, timeout=seconds, check=False)
        except subprocess.TimeoutExpired:
            raise MachineError(f"`{command}` was not done after {seconds:.0f} s") from None
        with (self.folder / "log").open("a") as log:
            log.write(f"$ {command}\n{done.stdout}{done.stderr}[{done.returncode}]\n")
        if check and done.returncode:
            raise MachineError(f"`{command}` ended with {done.returncode}: {(done.stdout + done.stderr)[-3000:]}")
        return done

    def stop(self) -> None:
        """Take the power away."""
        if self._process:
            os.kill(self._process.pid, signal.SIGTERM)
            self._process.wait()
            self._process = None


def _run(argv: Sequence[str]) -> None:
    done = subprocess.run(argv, capture_output=True, text=True, check=False)
    if done.returncode:
        raise MachineError(f"`{' '.join(argv)}` ended with {done.returncode}: {(done.stderr or done.stdout)[-2000:]}")
