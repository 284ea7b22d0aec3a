"""The supported distributions, with their package names and the additional repositories that they need.

The lab tests Debian 12 and 13. The entries for Ubuntu are based on its package indexes, and roles/system/README.md
lists the versions.
"""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from functools import partial

SIGNED_OSPF = (9, 1)
"""The first version of FRR that supports `ip ospf authentication key-chain`."""

BACKPORTED_INCUS = "7.0"
"""The series of Incus in the repository `Distribution.newer`."""

MACHINES = (
    "gdisk",  # moves the partition table of an image to the end of a larger disk
    "genisoimage",  # writes the drives for cloud-init and the agent
    "ovmf",  # the UEFI firmware
    "qemu-block-extra",  # disks on Ceph
    "qemu-system-modules-spice",  # Incus 6.0 starts every virtual machine with -spice
    "qemu-utils",  # unpacks images
    "swtpm",  # emulates a TPM
    "swtpm-tools",  # Incus 7 needs these tools to provision a TPM's certificates
)
"""The packages that Incus needs for virtual machines. The distribution only recommends or suggests most of them."""


@dataclass(frozen=True, slots=True)
class Repository:
    """An apt repository that the distribution does not enable by default.

    A third-party `key` is trusted only if it matches `fingerprint`. Without a `key`, the distribution's keyring is
    used.
    """

    name: str
    uri: str
    components: str
    key: str = ""
    fingerprint: str = ""
    pocket: str = ""
    """The suffix after the codename in the suite name, such as `-backports` in `bookworm-backports`."""
    preferred: tuple[str, ...] = ()
    """The source packages that are installed from this repository although the distribution also has them."""

    @property
    def keyring(self) -> str:
        """The path of the repository's signing key on a host."""
        return f"/etc/apt/keyrings/{self.name}.asc" if self.key else "/usr/share/keyrings/debian-archive-keyring.gpg"

    @property
    def key_words(self) -> tuple[str, str, str]:
        """The URL, path and fingerprint of the signing key, as arguments for the apt scripts."""
        return self.key, self.keyring, self.fingerprint


@dataclass(frozen=True, slots=True)
class Distribution:
    """A supported release of a distribution.

    `packages` lists the packages that every host needs, under the names that they have in this release.
    """

    id: str
    version: str
    codename: str
    title: str
    frr: tuple[int, int]
    """The major and minor version of FRR in this release."""
    packages: tuple[str, ...]
    repositories: tuple[Repository, ...] = ()
    newer: Repository | None = None
    """The repository from which `incus_series` and `upgrade --backports` install a newer Incus."""
    machines: tuple[str, ...] = MACHINES
    """The packages for virtual machines. They are not installed if `incus.virtual_machines` is false."""
    caveat: str = ""
    """The reason why owners should not rely on this release. `bootstrap` states it before its first change."""
    incus: str = "6.0"
    """The series of Incus that this release and its `repositories` have."""

    @property
    def incus_series(self) -> tuple[str, ...]:
        """The series of Incus that meshctl can install on this release."""
        return (self.incus, BACKPORTED_INCUS) if self.newer else (self.incus,)

    def with_newer_incus(self) -> "Distribution":
        """Return this release with `newer` among the repositories that its hosts need."""
        return replace(self, repositories=(*self.repositories, self.newer)) if self.newer else self


_HOST = ("chrony", "ethtool", "iproute2", "iputils-ping", "nftables", "openssl", "procps", "python3")
_ROUTING = ("frr", "frr-pythontools")
_NETWORK = ("openvswitch-switch", "ovn-central", "ovn-host")
_STORAGE = (
    *("ceph-common", "ceph-mds", "ceph-mgr", "ceph-mon", "ceph-osd", "ceph-volume", "lvm2", "udev"),
    # Debian only recommends these; without them Ceph warns that mgr modules "have failed dependencies".
    *("python3-bcrypt", "python3-cherrypy3", "python3-dateutil", "python3-openssl"),
    *("python3-prettytable", "python3-requests", "python3-yaml"),
)
_INSTANCES = (
    *("incus", "incus-client"),
    # Incus runs these tools but only recommends them. The smoke test builds its image from busybox.
    *("acl", "attr", "busybox-static", "ca-certificates", "dnsmasq-base", "rsync", "squashfs-tools", "uidmap"),
    "xz-utils",
)
TOOLS = ("iperf3", "tcpdump")
"""Diagnostic tools. `certify` measures throughput with iperf3, and the advice for uplink problems uses tcpdump."""
GATEWAY = ("radosgw",)
"""The packages for clusters with object storage."""
FUSE, BOTO = "ceph-fuse", "python3-boto3"
"""Backups read CephFS with ceph-fuse and S3 buckets with boto3."""
RCLONE = "rclone"
"""The package for hosts that write scheduled backups to S3 or SFTP."""
RESTIC = ("e2fsprogs", "fuse3", "python3-pyfuse3", "restic")
"""The packages for hosts that write to a restic repository or read from one."""
MONITORING = ("prometheus-node-exporter", "prometheus", "prometheus-alertmanager")
"""The packages for clusters with built-in monitoring."""
NGINX, CHARTS = "nginx", "libjs-chart.js"
"""The web server and the chart library for `monitoring.page`."""
KEEPALIVED = "keepalived"
"""The package for clusters with a floating address."""
NSD = "nsd"
"""The name server for clusters with `incus.domain`."""
SHARE_CLIENTS = {"nfs": "nfs-common", "cifs": "cifs-utils"}
ZABBIX = ("zabbix-agent2",)
NUT_CLIENT, NUT_SERVER = "nut-client", "nut-server"
"""In a cluster with a UPS, every host needs the NUT client, and the host connected to the UPS needs the server."""
POOLS = {"btrfs": ("btrfs-progs",), "lvm": ("lvm2", "thin-provisioning-tools")}
"""The packages that Incus needs for each storage driver.

The operator must install OpenZFS, because not every distribution includes it.
"""

_IN_INITRAMFS = ("btrfs-progs", "busybox-static", "thin-provisioning-tools")
"""The packages that are installed together with lvm2, so that dpkg rebuilds the initramfs only once."""

FIRST = "system"
"""The name of the role that installs the base packages. All other roles depend on these packages."""

_ALL = (*_HOST, *_ROUTING, *_NETWORK, *_STORAGE, *_INSTANCES)

_OLD_CEPH = tuple(package for package in _ALL if package != "ceph-volume")
"""The package list for Ceph 16 and older, where ceph-volume is part of the package ceph-osd."""

# The upstream LTS series (https://github.com/zabbly/incus). Ubuntu 22.04 has no Incus, and Ubuntu 24.04 has only the
# first 6.0 release.
ZABBLY = Repository(
    name="zabbly-incus-lts-6.0",
    uri="https://pkgs.zabbly.com/incus/lts-6.0",
    components="main",
    key="https://pkgs.zabbly.com/key.asc",
    fingerprint="4EFC590696CB15B87C73A3AD82CC8797C838DCFD",
)

_BESIDE_ZABBLY = ("gdisk", "genisoimage", "qemu-block-extra", "qemu-utils")
"""The packages for virtual machines with Zabbly's Incus, which includes its own QEMU, firmware and swtpm.

The service that monitors live migrations still needs `qemu-img` with Ceph support.
"""

# Incus, and the packages of which its virtual machines need newer versions than Debian 12 has.
_BACKPORTS = Repository(
    name="meshctl-backports",
    uri="http://deb.debian.org/debian",
    components="main",
    pocket="-backports",
    preferred=("incus", "qemu", "seabios", "ipxe", "edk2"),
)

RECOMMENDATION = "Debian 13 is the recommended system"
_PREVIEW = "is a preview: its packages change daily and get no timely security fixes"
_ubuntu = partial(Distribution, "ubuntu", packages=_ALL, caveat="has never been tested with meshctl")

SUPPORTED = (
    Distribution("debian", "13", "trixie", "Debian 13", (10, 3), _ALL, newer=_BACKPORTS),
    Distribution("debian", "12", "bookworm", "Debian 12", (8, 4), _OLD_CEPH, (_BACKPORTS,)),
    Distribution("debian", "14", "forky", "Debian testing (forky)", (10, 7), _ALL, caveat=_PREVIEW, incus="7.0"),
    _ubuntu("26.04", "resolute", "Ubuntu 26.04 LTS", (10, 5)),
    _ubuntu("24.04", "noble", "Ubuntu 24.04 LTS", (8, 4), repositories=(ZABBLY,), machines=_BESIDE_ZABBLY),
    _ubuntu("22.04", "jammy", "Ubuntu 22.04 LTS", (8, 1), repositories=(ZABBLY,), machines=_BESIDE_ZABBLY),
)


def third_party_repositories() -> tuple[Repository, ...]:
    """Return the third-party repositories (those with their own signing key) of all supported releases."""
    return tuple(dict.fromkeys(repo for release in SUPPORTED for repo in release.repositories if repo.key))


def installing_role(package: str) -> str:
    """Return the name of the role that installs a package.

    The last of these roles, `incus_packages`, also installs the extra packages that the operator has configured.
    """
    if package in {*_HOST, *_ROUTING, *_NETWORK}:
        return FIRST
    return "ceph_packages" if package in {*_STORAGE, *GATEWAY, *_IN_INITRAMFS} else "incus_packages"


def find(os_id: str, version: str) -> Distribution | None:
    """Return the distribution with this ID and VERSION_ID from os-release(5), or None if it is not supported."""
    return next((d for d in SUPPORTED if (d.id, d.version) == (os_id, version)), None)


def version_of(os_release: Mapping[str, str]) -> str:
    """Return the version in the variables of os-release(5). Debian testing has only a codename."""
    named = (one.version for one in SUPPORTED if one.codename == os_release.get("VERSION_CODENAME"))
    return os_release.get("VERSION_ID") or next(named, "")


def titles() -> str:
    """Return the names of all supported distributions as a comma-separated list for messages."""
    return ", ".join(d.title for d in SUPPORTED)


def os_release(text: str) -> dict[str, str]:
    """Parse an os-release file into its variables, with the quotes removed from the values."""
    pairs = (line.split("=", 1) for line in text.splitlines() if "=" in line and not line.startswith("#"))
    return {key.strip(): value.strip().strip("\"'") for key, value in pairs}
