"""The contents of the lab's images. Every value in a recipe is hashed, so changing one causes a rebuild."""

import hashlib
import json
import platform
from dataclasses import asdict, dataclass, field
from pathlib import Path

from meshctl.lab.errors import LabError
from meshctl.lab.releases import NEWEST, RELEASES
from meshctl.services.apt.distributions import (
    BOTO,
    CHARTS,
    FUSE,
    KEEPALIVED,
    MACHINES,
    MONITORING,
    NGINX,
    NSD,
    NUT_CLIENT,
    NUT_SERVER,
    RCLONE,
    RESTIC,
    ZABBIX,
)

RELEASE = NEWEST

# A host as the Debian installer leaves it, without kernel, boot loader and Python.
_HOST = ("dbus", "iproute2", "kmod", "libpam-systemd", "openssh-server", "sudo", "systemd", "systemd-sysv", "udev")

# The packages that the layers install or use, with the necessary Recommends (dnsmasq for Incus, Ceph's mgr modules).
STACK = (
    *("acl", "attr", "busybox-static", "ca-certificates", "chrony", "ethtool", "iperf3", "iputils-ping", "nftables"),
    *("openssl", "procps", "rsync", "squashfs-tools", "tcpdump", "uidmap", "xz-utils"),
    *("frr", "frr-pythontools"),
    *("openvswitch-switch", "ovn-central", "ovn-host"),
    *("ceph-mon", "ceph-mgr", "ceph-osd", "ceph-mds", "ceph-volume", "ceph-common", "lvm2"),
    *("radosgw", FUSE, BOTO, RCLONE, *RESTIC),
    "fuse2fs",  # A lab host cannot mount a block device, so this stands in for the file system of a USB disk.
    *("python3", "python3-bcrypt", "python3-cherrypy3", "python3-dateutil", "python3-openssl"),
    *("python3-prettytable", "python3-requests", "python3-yaml"),
    *("incus", "incus-client", "dnsmasq-base", "btrfs-progs"),
    *MACHINES,  # the lab's own `rbd` (rbd.sh) uses two of them, qemu-utils and qemu-block-extra
)

# The packages of `monitoring`, `ups`, `floating` and `incus.domain`.
_OF_SECTIONS = (*MONITORING, *ZABBIX, NGINX, CHARTS, NUT_CLIENT, NUT_SERVER, KEEPALIVED, NSD)

# The benchmarks of the guests' disks run this program.
_FIO = "fio"

# Alternative tools for network configuration. ifupdown and ifupdown2 conflict with each other.
NETWORKS = ("netplan.io", "ifupdown", "ifupdown2")

# The programs that set Ubuntu 26.04 apart, besides netplan. Debian testing has them too.
LIKE_UBUNTU = ("rust-coreutils", "sudo-rs", "cloud-init")

# In a container, these units fail, wait forever (for a clock, a console or udev), or keep an idle lab busy.
_MASKED = (
    *("systemd-networkd-wait-online.service", "systemd-resolved.service", "systemd-firstboot.service"),
    *("getty@tty1.service", "console-getty.service", "chrony-wait.service", "nvmf-autoconnect.service"),
    *("nvmefc-boot-connections.service", "smartmontools.service", "sshd-keygen.service", "e2scrub_reap.service"),
    *("apt-daily.service", "apt-daily.timer", "apt-daily-upgrade.service", "apt-daily-upgrade.timer"),
    *("dpkg-db-backup.timer", "e2scrub_all.timer", "fstrim.timer", "xfs_scrub_all.timer", "man-db.timer"),
    "user@.service",  # Every login would start an unused systemd user instance.
)

# The kernel lets an instance mount /proc and /sys only if its host has fully visible mounts of both
# (mount_too_revealing() in fs/namespace.c). nspawn hides parts of both. On Debian 12 it also keeps complete mounts
# elsewhere, but on Debian 13 it does not. The mounts must not be under /dev: on a kernel without fanotify support for
# /dev (Debian 12), Incus watches every directory there and would never finish walking /proc.
_WHOLE_PROC = """[Service]
ExecStartPre=/bin/sh -c 'mountpoint -q /run/whole/sys && exit; mkdir -p /run/whole/proc /run/whole/sys && \\
    mount -t proc -o nosuid,nodev,noexec proc /run/whole/proc && mount -t sysfs sysfs /run/whole/sys && \\
    mount -o remount,rw,nosuid,nodev,noexec /run/whole/sys'
"""

RUNS_VMS = platform.machine() == "x86_64"
"""Whether lab hosts can run virtual machines. The lab's workarounds for missing KVM and vsock need x86_64."""

_CHRONY = "etc/systemd/system/chrony.service.d/50-lab.conf"
_RBD, _QEMU, _WITHOUT_VSOCK = "usr/bin/rbd", "usr/bin/qemu-system-x86_64", "usr/lib/lab/without-vsock"

# Settings for lab hosts only. For example, their disks are loop devices, and the machine's disk may be nearly full.
_FILES = {
    "etc/systemd/system/incus.service.d/50-lab.conf": _WHOLE_PROC,
    # Deleting a volume sends a request for each object, written or not. Objects of 32 MiB keep their number low.
    "etc/systemd/system/incus.service.d/51-lab.conf": "[Service]\nEnvironment=CEPH_ARGS=--rbd-default-order=25\n",
    "etc/environment": "CEPH_VOLUME_ALLOW_LOOP_DEVICES=1\n",
    "etc/systemd/system.conf.d/50-lab.conf": "[Manager]\nDefaultEnvironment=CEPH_VOLUME_ALLOW_LOOP_DEVICES=1\n",
    "etc/systemd/system/ceph-mon@.service.d/50-lab.conf": "[Service]\nEnvironment=CEPH_ARGS=--mon_data_avail_warn=5\n",
    # Without CAP_SYS_TIME, systemd would skip the unit. Run chronyd anyway, without adjusting the clock (-x).
    _CHRONY: ("[Unit]\nConditionCapability=\n[Service]\nExecStart=\nExecStart=!/usr/sbin/chronyd -x $DAEMON_OPTS\n"),
    # Debian 13 starts both units at once. In rare cases the mount hides lvm's new directory, and lvm exits with
    # "/run/lock/lvm/P_global:aux: open failed". This affects only the monitoring of LVM mirrors and snapshots.
    "etc/systemd/system/lvm2-monitor.service.d/50-lab.conf": "[Unit]\nAfter=run-lock.mount\n",
    "etc/sudoers.d/50-lab": 'Defaults env_keep += "CEPH_VOLUME_ALLOW_LOOP_DEVICES"\n',
    "etc/default/locale": "LANG=C.UTF-8\n",
    "etc/apt/apt.conf.d/50-lab": 'Acquire::Languages "none";\n',
    "etc/dpkg/dpkg.cfg.d/50-lab": "force-unsafe-io\n",
    "etc/systemd/journald.conf.d/50-lab.conf": "[Journal]\nStorage=persistent\nSystemMaxUse=200M\n",
    # Hosts cannot load modules. RBD mapping needs none, and Open vSwitch's module is either loaded or not used.
    "etc/modprobe.d/50-lab.conf": "install rbd /bin/true\ninstall openvswitch /bin/true\n",
    _RBD: Path(__file__).with_name("rbd-listed.sh").read_text(),
    "usr/lib/lab/rbd": Path(__file__).with_name("rbd.sh").read_text(),
}

# Incus insists on KVM and vsock. It gets empty files in place of their devices, and QEMU emulates the CPU.
_VM_FILES = {
    _QEMU: Path(__file__).with_name("emulated_qemu.py").read_text(),
    _WITHOUT_VSOCK: Path(__file__).with_name("without_vsock.py").read_text(),
    "etc/systemd/system/incus.service.d/52-lab.conf": (
        f"[Service]\nExecStart=\nExecStart=/{_WITHOUT_VSOCK} /usr/libexec/incus/startup\n"
    ),
    "etc/tmpfiles.d/50-lab-vm.conf": "f /dev/kvm\nf /dev/vsock\nf /dev/vhost-vsock\n",
    "etc/modprobe.d/51-lab.conf": "install vhost_vsock /bin/true\n",
}

KERNEL = "kernel"
"""The name of the image for hosts that boot their own kernel in QEMU."""

_KERNEL_PACKAGES = ("apparmor", "e2fsprogs", "initramfs-tools", "linux-image-amd64", "zstd", _FIO)

_NAME_NICS = """[Unit]
Description=Name the NICs as the topology does
DefaultDependencies=no
Before=systemd-udevd.service systemd-networkd.service

[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/usr/lib/lab/name-nics
"""

# A host with its own kernel has no stand-ins. It shares only these settings with the containers.
_SHARED_FILES = (
    "etc/systemd/system/incus.service.d/51-lab.conf",
    "etc/systemd/system/lvm2-monitor.service.d/50-lab.conf",
    "etc/default/locale",
    "etc/apt/apt.conf.d/50-lab",
    "etc/systemd/journald.conf.d/50-lab.conf",
)
_KERNEL_FILES = {name: _FILES[name] for name in _SHARED_FILES} | {
    "etc/fstab": "/dev/vda / ext4 errors=remount-ro 0 1\n",
    # On an emulated CPU, a daemon can need more than systemd's default of 90 s to start.
    "etc/systemd/system.conf.d/50-lab.conf": "[Manager]\nDefaultTimeoutStartSec=15min\n",
    "etc/systemd/system/systemd-udevd.service.d/50-lab.conf": "[Unit]\nWants=lab-name-nics.service\n",
    "etc/systemd/system/lab-name-nics.service": _NAME_NICS,
    "usr/lib/lab/name-nics": Path(__file__).with_name("name-nics.sh").read_text(),
    # The image is up to date, so the first boot can skip ldconfig and similar (systemd-update-done(8)).
    "etc/.updated": "",
    "var/.updated": "",
}

PC = "pc"
"""The name of the image for hosts as Debian's installer leaves them."""

WITHOUT_INCUS = frozenset({"bare", PC})
"""The names of the images on which the first bootstrap installs the cluster's packages."""

# The packages of a default installation that configure the network or the clock, run timers, or conflict with the
# cluster's packages. The installer omits sudo if root has a password.
_PC_PACKAGES = (
    *(package for package in _HOST if package != "sudo"),
    *("busybox", "ca-certificates", "cron", "dhcpcd-base", "e2fsprogs", "ifupdown", "iputils-ping", "locales"),
    *("logrotate", "netbase", "nftables", "procps", "systemd-timesyncd"),
)
_PC_MASKED = tuple(
    unit for unit in _MASKED if not unit.endswith(".timer") and not unit.startswith(("apt-daily", "user@"))
)

_HOTPLUG = """[Unit]
Description=Pass new network devices to ifupdown

[Service]
RuntimeDirectory=lab-hotplug
ExecStart=/usr/lib/lab/hotplug
"""
LOCALES = "etc/locale.gen"
_PC_FILES = {
    LOCALES: "de_DE.UTF-8 UTF-8\n",
    "etc/default/locale": "LANG=de_DE.UTF-8\n",
    "etc/systemd/system/lab-hotplug.service": _HOTPLUG,
    "etc/systemd/system/networking.service.d/50-lab.conf": "[Unit]\nWants=lab-hotplug.service\n",
    "usr/lib/lab/hotplug": Path(__file__).with_name("hotplug.sh").read_text(),
}


@dataclass(frozen=True, slots=True)
class Recipe:
    """The definition of an image, with its installed packages, local repository, masked units and extra files."""

    name: str
    packages: tuple[str, ...]
    offered: tuple[str, ...] = ()
    alternatives: tuple[str, ...] = ()
    """Additional packages in the local repository, which may conflict with each other."""
    enabled: tuple[str, ...] = ("systemd-networkd.service", "ssh.service")
    masked: tuple[str, ...] = _MASKED
    files: dict[str, str] = field(default_factory=dict)
    diverted: tuple[str, ...] = (_RBD, _QEMU) if RUNS_VMS else (_RBD,)
    """The programs in `files` that replace packaged programs. dpkg diverts each original to NAME.real."""
    release: str = RELEASE
    """A key of `meshctl.lab.releases.RELEASES`."""
    machine: str = field(default_factory=platform.machine)
    format: int = 1

    @property
    def offers_backports(self) -> bool:
        """Whether the local repository also has the suite with the newer Incus, which apt ignores without a pin."""
        return self.release == NEWEST and "incus" in self.offered

    @property
    def hash(self) -> str:
        """The hash that identifies the image in the cache."""
        return hashlib.sha256(json.dumps(asdict(self), sort_keys=True).encode()).hexdigest()[:16]


def recipe(name: str, release: str = RELEASE) -> Recipe:
    """Return the recipe of the image `full`, `bare`, `monitored`, `kernel` or `pc`.

    `full` has all cluster packages installed. `bare` has only sshd, and offers the cluster packages in a local
    repository. `monitored` is `full` plus a local repository for `monitoring`, `ups`, `floating` and fio. `kernel` has
    the packages of `full`, Debian's kernel, AppArmor and fio, and replaces no program. `pc` is like `bare`, but has
    ifupdown instead of systemd-networkd, a German locale and Debian's timers, and offers the packages of those sections
    too. On Debian 13, `bare` and `pc` offer both series of Incus.
    """
    stack = tuple(package for package in STACK if package not in RELEASES[release].lacks)
    files = _FILES | (_VM_FILES if RUNS_VMS else {})
    if release == "forky":  # Its unit has Type=notify, so chronyd must not fork.
        files[_CHRONY] = files[_CHRONY].replace(" -x ", " -x -n ")
    may_run_incus_7 = RELEASES[release].incus != "6.0" or (release == NEWEST and name in WITHOUT_INCUS)
    if may_run_incus_7 and RUNS_VMS:  # With the baseline `host`, Incus expects a wide address bus.
        files[_QEMU] = files[_QEMU].replace("+popcnt", "+popcnt,+pdpe1gb,phys-bits=46")
    if name in {"full", "monitored"}:
        offered = (*_OF_SECTIONS, _FIO) if name == "monitored" else ()
        return Recipe(name, tuple(sorted({*_HOST, *stack})), offered, files=files, release=release)
    if name == KERNEL:
        packages = tuple(sorted({*_HOST, *stack, *_KERNEL_PACKAGES}))
        return Recipe(KERNEL, packages, files=_KERNEL_FILES, diverted=(), release=release)
    if name == PC:
        enabled = ("networking.service", "ssh.service")
        wanted = (*stack, *_OF_SECTIONS)
        return Recipe(PC, _PC_PACKAGES, wanted, (), enabled, _PC_MASKED, files | _PC_FILES, release=release, format=2)
    if name == "bare":
        alternatives = (*NETWORKS, *(LIKE_UBUNTU if RELEASES[release].from_sid else ()))
        return Recipe("bare", _HOST, stack, alternatives, files=files, release=release, format=2)
    raise LabError(f"there is no lab image called {name!r}", advice="Use --image full or --image bare.")
