# ruff: noqa: ASYNC240  (checking a few local paths takes microseconds; a thread for each would cost more)
"""Provide a local Debian mirror with the packages for an upgrade, because lab hosts have no internet access.

apt runs on this machine and uses a lab host's list of installed packages to determine what the upgrade needs. These
packages are copied to the host's disk as a repository with "Origin: Debian". Hosts with the same installed packages
share one cached mirror.
"""

import hashlib
import shutil
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory

from meshctl.lab.hosts.machines import leader
from meshctl.lab.image import mirror, suites
from meshctl.lab.locks import locked
from meshctl.lab.plan import LabPlan
from meshctl.lab.proc import run
from meshctl.lab.releases import Release, preference
from meshctl.services.apt import distributions
from meshctl.services.apt.distributions import Distribution

MIRRORS = Path("/var/cache/meshctl/mirrors")
_PLACE = "srv/debian"
_OF_IMAGE = "srv/repo"
"""The local repository of the host's image, which may already have the backports."""
_LISTED = "etc/apt/sources.list.d/debian.list"
_SECONDS = 3600

_EMPTY = "Package: empty\nVersion: 1\nArchitecture: all\nFilename: pool/none\nSize: 0\n"
"""A Packages index with one dummy entry, for a suite without packages.

The entry is needed because apt does not record the Origin field of a suite whose index is empty.
"""

Progress = Callable[[str], None]


@dataclass(frozen=True, slots=True)
class Supply:
    """The description of a local mirror for hosts that run one release."""

    old: Distribution
    suite: str
    """The suite that contains the packages. It is not in the hosts' apt sources until a release upgrade adds it."""
    listed: tuple[str, ...]
    """The suites that hosts have in their sources."""
    commands: tuple[tuple[str, ...], ...]
    """The apt-get commands whose packages the mirror must contain."""
    preferences: str = ""


def next_release(old: Distribution, new: Distribution) -> Supply:
    """Describe a mirror with the packages for an upgrade from `old` to `new`."""
    more = tuple(sorted(set(new.packages) - set(old.packages)))
    commands = (("full-upgrade",), *((("install", *more),) if more else ()))
    return Supply(old, new.codename, (old.codename,), commands)


def backports(release: Distribution) -> Supply:
    """Describe a mirror with the newer Incus from the release's backports."""
    source = release.newer
    suite = release.codename + (source.pocket if source else "")
    packages = " ".join(f"src:{name}" for name in (source.preferred if source else ()))
    preferences = f"Package: {packages}\nPin: release n={suite}\nPin-Priority: 500\n"
    command = ("install", "--only-upgrade", "incus", "incus-client")
    return Supply(release, suite, (release.codename, suite), (command,), preferences)


def updates(old: Distribution, release: Release, packages: Iterable[str]) -> Supply:
    """Describe a mirror with the newest versions of the given packages within a release."""
    suite = f"{old.codename}-{'backports' if release.backports else 'updates'}"
    command = ("install", "--only-upgrade", *(name for name in packages if name not in release.lacks))
    return Supply(old, suite, (old.codename, suite), (command,), preference(release) if release.backports else "")


async def offer(
    lab: LabPlan, supply: Callable[[Distribution], Supply | None], progress: Progress, cache: Path = MIRRORS
) -> None:
    """Give each running lab host a copy of the package mirror for the host's release, unless it already has one."""
    for host in lab.hosts:
        pid = leader(lab.name, host.name)
        root = Path(f"/proc/{pid}/root")
        if pid is None:
            continue
        values = distributions.os_release((root / "etc/os-release").read_text())
        release = distributions.find(values.get("ID", ""), distributions.version_of(values))
        wanted = supply(release) if release else None
        if wanted and not any((root / place / "dists" / wanted.suite).is_dir() for place in (_PLACE, _OF_IMAGE)):
            cached = await ensure(root / "var/lib/dpkg", wanted, progress, cache)
            progress(f"copying the {wanted.suite} packages to {host.name}")
            await run(["cp", "-rT", str(cached), str(root / _PLACE)], seconds=_SECONDS)
            lines = (f"deb [trusted=yes] file:/{_PLACE} {suite} main\n" for suite in wanted.listed)
            (root / _LISTED).write_text("".join(lines))


async def ensure(dpkg: Path, wanted: Supply, progress: Progress, cache: Path = MIRRORS) -> Path:
    """Return the mirror for hosts with the packages in the `dpkg` database, and build it if it is not cached."""
    listing = await run(["dpkg-query", f"--admindir={dpkg}", "-W"])
    name = hashlib.sha256(f"{wanted.old.codename} {wanted.suite}\n{listing}".encode()).hexdigest()[:16]
    final = cache / name
    async with locked(cache / f"{name}.lock", f"the mirror of {wanted.suite}", _SECONDS):
        if not final.is_dir():
            progress(f"downloading the {wanted.suite} packages for {wanted.old.title} hosts")
            building = final.with_suffix(".building")
            shutil.rmtree(building, ignore_errors=True)
            await _build_mirror(building, dpkg, wanted)
            building.rename(final)
    return final


async def _build_mirror(directory: Path, dpkg: Path, wanted: Supply) -> None:
    (directory / "pool").mkdir(parents=True)
    directory.chmod(0o755)  # apt reads the directory as an unprivileged user.
    with TemporaryDirectory(prefix="meshctl-mirror-") as scratch:
        apt = await _apt(Path(scratch), dpkg / "status", wanted)
        await run([*apt, "update"], seconds=_SECONDS)
        for command in wanted.commands:
            await run([*apt, "--download-only", *command], seconds=_SECONDS)
        for package in Path(scratch, "archives").glob("*.deb"):
            shutil.move(package, directory / "pool" / package.name)
    packages = await suites.package_index(directory, "pool")
    for codename, index in {wanted.old.codename: _EMPTY, wanted.suite: packages or _EMPTY}.items():
        await suites.write_suite(directory, codename, index, {"Origin": "Debian"})


async def _apt(scratch: Path, status: Path, wanted: Supply) -> list[str]:
    """Return an apt-get command that uses the given dpkg status file and only the mirrors of the wanted suite."""
    for name in ("lists/partial", "archives/partial", "none"):
        (scratch / name).mkdir(parents=True)
    (scratch / "sources.list").write_text(await _sources(wanted))
    (scratch / "preferences").write_text(wanted.preferences)
    shutil.copy(status, scratch / "status")
    settings: Mapping[str, object] = {
        "Dir::Etc::SourceList": scratch / "sources.list",
        "Dir::Etc::SourceParts": scratch / "none",
        "Dir::Etc::Preferences": scratch / "preferences",
        "Dir::Etc::PreferencesParts": scratch / "none",
        "Dir::State::Lists": scratch / "lists",
        "Dir::State::Status": scratch / "status",
        "Dir::State::extended_states": scratch / "extended_states",
        "Dir::Cache::Archives": scratch / "archives",
        "Dir::Cache::pkgcache": "",
        "Dir::Cache::srcpkgcache": "",
        "Debug::NoLocking": "1",
    }
    return ["apt-get", "-q", "-y", *(f"-o{name}={value}" for name, value in settings.items())]


async def _sources(wanted: Supply) -> str:
    """Return apt sources for the wanted release from this machine's mirrors, with backports if requested."""
    codename, _, pocket = wanted.suite.partition("-")
    lines = await mirror.sources(codename)
    main = [line for line in lines.splitlines() if line.endswith(f" {codename} main")]
    return lines + "".join(f"{line.replace(f' {codename} ', f' {wanted.suite} ')}\n" for line in main if pocket)
