"""Build the host's system disk and a container image from Debian's packages, on this machine's own CPU."""

import asyncio
import re
import shutil
import subprocess
from pathlib import Path

from meshctl.lab.image import mirror
from meshctl.lab.image.recipe import RELEASE
from meshctl.lab.image.rootfiles import RootFiles
from tests.qemu import copy_kernel, empty_directory
from tests.stock.lan import ROUTER, mirrors
from tests.vagrant.box import install

ROOT_LABEL = "stock"

# Debian's installer adds these to the packages of priority `standard` if its user selects only "SSH server".
_INSTALLED = ("dosfstools", "grub-efi-amd64", "initramfs-tools", "linux-image-amd64", "locales", "os-prober")
_INSTALLED += ("task-ssh-server", "zstd")
_LANGUAGE = "de_DE.UTF-8"

_PARTITIONS = """label: gpt
start=1MiB, size=511MiB, type=uefi, name=efi
start=512MiB, size=30GiB, type=linux, name=root
size=1GiB, type=swap, name=swap
"""
_ROOT_OFFSET = 512 << 20

_FSTAB = f"LABEL={ROOT_LABEL} / ext4 errors=remount-ro 0 1\n"

_INTERFACES = """source /etc/network/interfaces.d/*

# The loopback network interface
auto lo
iface lo inet loopback

# The primary network interface
allow-hotplug enp0s2
iface enp0s2 inet dhcp
"""

# Mitigations and random addresses make QEMU discard or repeat its translations. The kernel's check of the timer
# interrupt fails if this machine is busy.
KERNEL_OPTIONS = "console=ttyS0 mitigations=off norandmaps no_timer_check"

# Incus mounts /sys writable, so systemd-networkd waits for udev before it configures a link.
_CONTAINER_PACKAGES = ("dbus", "iproute2", "iputils-ping", "systemd-sysv", "udev")
_CONTAINER_METADATA = "architecture: x86_64\ncreation_date: 1\nproperties: {os: Debian}\n"
_CONTAINER_NETWORK = "[Match]\nName=eth0\n\n[Network]\nDHCP=ipv4\n"


def build_system_disk(disk: Path, public_key: str) -> None:
    """Create a disk as Debian's installer leaves it, except for the boot loader and the swap space.

    The kernel and the initramfs are also copied beside the disk, for the boot in which the host installs GRUB.
    """
    root = empty_directory(disk.with_name("rootfs"))
    options = ["--variant=standard", '--aptopt=APT::Install-Recommends "true"']
    asyncio.run(install(_INSTALLED, RELEASE, root, *options))
    _configure_system(root, public_key)
    copy_kernel(root, disk.parent)
    subprocess.run(["truncate", "--size=32G", disk], check=True)
    subprocess.run(["sfdisk", "--quiet", disk], input=_PARTITIONS, text=True, check=True)
    options = ["-q", "-F", "-L", ROOT_LABEL, "-E", f"offset={_ROOT_OFFSET}", "-d", root]
    subprocess.run(["mkfs.ext4", *options, disk, "30G"], check=True)
    shutil.rmtree(root)


def _configure_system(root: Path, public_key: str) -> None:
    """Write the files that the installer writes, and let root log in with the key, as the tutorial does."""
    files = RootFiles(root)
    files.write("etc/hostname", "node1\n")
    files.write("etc/hosts", "127.0.0.1\tlocalhost\n127.0.1.1\tnode1\n::1\tlocalhost ip6-localhost ip6-loopback\n")
    files.write("etc/resolv.conf", f"nameserver {ROUTER}\n")
    files.write("etc/fstab", _FSTAB)
    files.write("etc/network/interfaces", _INTERFACES)
    files.write("etc/default/grub.d/emulated.cfg", f'GRUB_CMDLINE_LINUX="{KERNEL_OPTIONS}"\n')
    files.write("etc/locale.gen", f"{_LANGUAGE} UTF-8\n")
    files.write("etc/default/locale", f"LANG={_LANGUAGE}\n")
    subprocess.run(["chroot", root, "locale-gen"], check=True, stdout=subprocess.DEVNULL)
    files.folder("root/.ssh", 0o700)
    files.write("root/.ssh/authorized_keys", public_key, 0o600)
    _configure_apt(root)


def _configure_apt(root: Path) -> None:
    """Point APT at the router, which relays this machine's mirrors. Keep this machine's settings for date checks."""
    files = RootFiles(root)
    (root / "etc/apt/apt.conf.d/99mmdebstrap").unlink(missing_ok=True)
    for listed in (root / "etc/apt/sources.list.d").iterdir():
        listed.unlink()
    files.write("etc/apt/sources.list", "".join(f"deb http://{ROUTER}/{suite} {suite} main\n" for suite in mirrors()))
    date_checks = re.findall(r"(?im)^Acquire::Check-.*\n", asyncio.run(mirror.proxy_options()))
    files.write("etc/apt/apt.conf.d/50dates", "".join(date_checks))


def build_container_image(tarball: Path) -> None:
    """Create an Incus image of Debian with systemd, which asks for an address by DHCP as the public images do."""
    image = empty_directory(tarball.with_name("container"))
    root = image / "rootfs"
    asyncio.run(install(_CONTAINER_PACKAGES, RELEASE, root))
    files = RootFiles(root)
    files.write("etc/machine-id", "")
    files.write("etc/systemd/network/eth0.network", _CONTAINER_NETWORK)
    subprocess.run(["systemctl", "--quiet", f"--root={root}", "enable", "systemd-networkd.service"], check=True)
    (image / "metadata.yaml").write_text(_CONTAINER_METADATA)
    options = ["--numeric-owner", "--exclude=rootfs/dev/*", "--directory", image]
    subprocess.run(["tar", "--create", "--gzip", "--file", tarball, *options, "metadata.yaml", "rootfs"], check=True)
    shutil.rmtree(image)
