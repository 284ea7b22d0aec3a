"""Select the packages of an image, and arrange them like the repository on a Debian CD."""

import gzip
import shutil
from collections.abc import Mapping
from pathlib import Path

from meshctl.installer.archive import RELEASE, Archive, Stanza, backports_source, checksum, debian_sources
from meshctl.services.apt import distributions, software
from meshctl.topology import Topology

HOST = (
    *("apparmor", "ca-certificates", "dbus", "dosfstools", "e2fsprogs", "fdisk", "iproute2", "iputils-ping", "kmod"),
    *("less", "libpam-systemd", "login", "logrotate", "nano", "netbase", "openssh-server", "pciutils", "procps"),
    *("sudo", "systemd-resolved", "systemd-sysv", "systemd-timesyncd", "tzdata", "udev"),
    *("busybox-static", "efibootmgr", "grub-efi-amd64-signed", "initramfs-tools", "zstd"),
    *("amd64-microcode", "intel-microcode"),
    *("firmware-bnx2", "firmware-bnx2x", "firmware-intel-misc", "firmware-qlogic", "firmware-realtek"),
)
"""The packages that are installed in addition to Debian's minimal system."""

_BASE = (
    *("?essential", "?priority(required)", "apt", "libtext-iconv-perl"),
    *("linux-image-amd64", "grub-efi-amd64", "shim-signed"),
)
"""The packages that the Debian installer requests."""


def cluster_packages(topology: Topology) -> set[str]:
    """Return every package that `bootstrap` installs on any host."""
    sections = (
        (topology.monitoring, distributions.MONITORING),
        (topology.monitoring and topology.monitoring.zabbix, distributions.ZABBIX),
        (topology.monitoring and topology.monitoring.page, (distributions.NGINX, distributions.CHARTS)),
        (topology.shares, tuple(distributions.SHARE_CLIENTS.values())),
        (topology.ups, (distributions.NUT_CLIENT, distributions.NUT_SERVER)),
        (topology.floating, (distributions.KEEPALIVED,)),
        (topology.incus.domain, (distributions.NSD,)),
        (topology.backup_timers, (distributions.RCLONE,)),
        (topology.repositories, distributions.RESTIC),
    )
    return {*software.wanted(topology, RELEASE), *(name for used, names in sections if used for name in names)}


def prepare_archive(archive: Archive, topology: Topology, *, offline: bool) -> None:
    """Download the package lists. An offline image must have the series of Incus that the topology selects."""
    sources = [debian_sources(topology.packages)]
    if offline and topology.incus_series != RELEASE.incus:
        sources.append(backports_source(topology.packages))
    archive.update("\n".join(sources), topology.packages.proxy)
    archive.prefer_newer_incus()


def package_names(archive: Archive, topology: Topology, *, offline: bool) -> list[str]:
    """Return the names of all packages on the image."""
    names = archive.with_dependencies([*_BASE, *HOST])
    if offline:  # chrony replaces systemd-timesyncd, so apt cannot resolve both at once.
        names |= archive.with_dependencies(sorted(names - {"systemd-timesyncd"} | cluster_packages(topology)))
    return sorted(names)


def write(root: Path, packages: Mapping[Path, Stanza]) -> None:
    """Write the packages, their index and their checksums to a new directory."""
    suite = root / "dists" / RELEASE.codename
    index = suite / "main/binary-amd64/Packages"
    for directory in (root / "pool", root / ".disk", index.parent):
        directory.mkdir(parents=True)
    entries = []
    for file, fields in packages.items():
        name = f"pool/{Path(fields['Filename']).name}"
        shutil.copyfile(file, root / name)
        entries.append("".join(f"{key}: {value}\n" for key, value in (fields | {"Filename": name}).items()))
    index.write_text("\n".join(entries) + "\n", encoding="utf-8")
    index.with_suffix(".gz").write_bytes(gzip.compress(index.read_bytes()))
    (suite / "Release").write_text(_release(suite))
    for name, text in (("info", "meshctl"), ("base_installable", ""), ("base_components", "main\n")):
        (root / ".disk" / name).write_text(text)
    sums = [f"{checksum(file, 'md5')}  {name}\n" for name, file in files_in(root).items()]
    (root / "md5sum.txt").write_text("".join(sums))


def files_in(directory: Path) -> dict[str, Path]:
    """Return all files below a directory, by relative path."""
    return {str(file.relative_to(directory)): file for file in sorted(directory.rglob("*")) if file.is_file()}


def _release(suite: Path) -> str:
    """Return the Release file. Its date is in the past, because apt rejects a date ahead of the host's clock."""
    sums = "".join(f" {checksum(file)} {file.stat().st_size} {name}\n" for name, file in files_in(suite).items())
    return (
        f"Origin: meshctl\nSuite: {suite.name}\nCodename: {suite.name}\nDate: Sat, 01 Jan 2000 00:00:00 UTC\n"
        f"Architectures: amd64\nComponents: main\nSHA256:\n{sums}"
    )
