"""Download packages from Debian's archive with a private apt configuration. apt verifies all signatures."""

import hashlib
import os
import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from pathlib import Path

from meshctl.errors import MeshctlError
from meshctl.installer.programs import KEYRING, run
from meshctl.roles.system import packages as system_packages
from meshctl.services.apt import distributions
from meshctl.topology.site import Packages

RELEASE = next(release for release in distributions.SUPPORTED if release.codename == "trixie")
DEBIAN = RELEASE.newer.uri if RELEASE.newer else ""
"""The address of Debian's archive, which also serves the backports."""

Stanza = dict[str, str]
"""The control fields of one package."""

_INHERITED = re.compile(r"^Acquire::(?:https?::|Check-Valid-Until|Check-Date).*\n", re.IGNORECASE | re.MULTILINE)
_ADVICE = "Check the network and the `packages` section, and run the command again. Finished downloads are kept."


def stanzas(text: str) -> list[Stanza]:
    """Parse a package index."""
    field = re.compile(r"^([\w-]+): ?(.*(?:\n .*)*)", re.MULTILINE)
    return [dict(field.findall(block)) for block in text.split("\n\n") if block.strip()]


def source(uri: str, suites: str, components: str) -> str:
    """Return a stanza for apt's sources that requires Debian's signature."""
    return f"Types: deb\nURIs: {uri}\nSuites: {suites}\nComponents: {components}\nSigned-By: {KEYRING}\n"


def debian_sources(packages: Packages) -> str:
    """Return apt's sources for the release, its updates and its security updates."""
    name = RELEASE.codename
    archives = (
        (packages.mirror or DEBIAN, f"{name} {name}-updates"),
        (packages.security_mirror or f"{DEBIAN}-security", f"{name}-security"),
    )
    return "\n".join(source(uri, suites, "main non-free-firmware") for uri, suites in archives)


def backports_source(packages: Packages) -> str:
    """Return apt's source for the release's backports."""
    return source(packages.mirror or DEBIAN, f"{RELEASE.codename}-backports", "main")


def cache_directory() -> Path:
    """Return the directory in which downloads are kept for the next image."""
    return Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache").absolute() / "meshctl/installer"


@dataclass(frozen=True)
class Archive:
    """An apt directory in which no package is installed. It needs no root privileges."""

    directory: Path
    advice: str = _ADVICE

    @property
    def config(self) -> Path:
        """The configuration file for APT_CONFIG."""
        return self.directory / "apt.conf"

    def update(self, sources: str, proxy: str | None) -> None:
        """Configure apt and download the package lists."""
        self.directory.mkdir(mode=0o700, parents=True, exist_ok=True)  # A proxy setting can contain a password.
        for name in ("etc/apt/sources.list.d", "etc/apt/apt.conf.d", "etc/apt/preferences.d", "var/lib/apt", "pool"):
            (self.directory / name).mkdir(parents=True, exist_ok=True)
        (self.directory / "var/cache/apt/archives/partial").mkdir(parents=True, exist_ok=True)
        (self.directory / "etc/apt/sources.list.d/debian.sources").write_text(sources)
        (self.directory / "status").touch()
        settings = {
            "Dir": self.directory,
            "Dir::State::status": self.directory / "status",
            "APT::Architecture": "amd64",
            "APT::Architectures": "amd64",
            "APT::Install-Recommends": "false",
            "APT::Sandbox::User": "root",  # The user _apt cannot enter this directory.
            "Acquire::Languages": "none",
            **({"Acquire::http::Proxy": proxy, "Acquire::https::Proxy": proxy} if proxy else {}),
        }
        inherited = "".join(_INHERITED.findall(run("apt-config", "dump")))
        self.config.write_text(inherited + "".join(f'{key} "{value}";\n' for key, value in settings.items()))
        self._apt("apt-get", "update", "--error-on=any")

    def prefer_newer_incus(self) -> None:
        """Pin the packages that `bootstrap` takes from the backports. Without their source, this has no effect."""
        for path, file in system_packages.sources(RELEASE.with_newer_incus(), needed=()).items():
            (self.directory / path.lstrip("/")).write_bytes(file.content)

    def available(self) -> list[Stanza]:
        """Return all packages of the archive."""
        return stanzas(self._apt("apt-cache", "dumpavail"))

    def with_dependencies(self, names: Iterable[str]) -> set[str]:
        """Return the names of all packages that apt would install on an empty system."""
        return set(re.findall(r"^Inst (\S+)", self._apt("apt-get", "--simulate", "install", *names), re.MULTILINE))

    def download(self, names: Sequence[str]) -> dict[Path, Stanza]:
        """Download the packages that are missing or damaged in the cache. Return all files with their fields."""
        found = {self._file(one): one for one in stanzas(self._apt("apt-cache", "show", "--no-all-versions", *names))}
        missing = {file: one for file, one in found.items() if not _is_intact(file, one)}
        for file in missing:
            file.unlink(missing_ok=True)
        if missing:
            self._apt("apt-get", "download", *(one["Package"] for one in missing.values()))
        for file, one in missing.items():
            if not _is_intact(file, one):
                raise MeshctlError(f"{file} does not match the signed package list", advice=self.advice)
        return found

    def _file(self, package: Stanza) -> Path:
        name = "{Package}_{Version}_{Architecture}".format_map(package).replace(":", "%3a")
        return self.directory / "pool" / (name + Path(package["Filename"]).suffix)

    def _apt(self, *argv: str) -> str:
        return run(*argv, cwd=self.directory / "pool", env={"APT_CONFIG": str(self.config)}, advice=self.advice)


def checksum(file: Path, algorithm: str = "sha256") -> str:
    """Return the hexadecimal digest of a file."""
    with file.open("rb") as stream:
        return hashlib.file_digest(stream, algorithm).hexdigest()


def _is_intact(file: Path, package: Stanza) -> bool:
    return file.exists() and checksum(file) == package["SHA256"]
