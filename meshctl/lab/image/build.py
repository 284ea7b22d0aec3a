# ruff: noqa: ASYNC240  (checking a few local paths takes microseconds; a thread for each would cost more)
"""Build the hosts' shared image with mmdebstrap. Images are immutable and cached by the hash of their recipe."""

import asyncio
import shutil
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path
from tempfile import TemporaryDirectory

from meshctl.lab.errors import LabError
from meshctl.lab.image import mirror, suites
from meshctl.lab.image.recipe import LOCALES, RELEASE, Recipe, recipe
from meshctl.lab.image.rootfiles import RootFiles
from meshctl.lab.locks import locked
from meshctl.lab.names import IMAGES
from meshctl.lab.proc import run
from meshctl.lab.releases import BACKPORTS, RELEASES, Release, preference

BUILD_SECONDS = 1800

# Run this machine's apt with the configuration of the new root. The packages stay in the root's apt cache.
_DOWNLOAD = 'APT_CONFIG="$MMDEBSTRAP_APT_CONFIG" apt-get -q -y --download-only --no-install-recommends install '

# Add the backports or sid from the release's mirrors. apt takes only the pinned packages from them.
_BACKPORTS = """lines=$(grep -rhs ' CODENAME main$' "$1/etc/apt")
echo "$lines" | sed 's/ CODENAME main$/ SUITE main/' >"$1/etc/apt/sources.list.d/backports.list"
cp PREFERENCE "$1/etc/apt/preferences.d/backports"
"""

# The arguments that make apt ignore the pins, so that it chooses the packages of the release itself.
_WITHOUT_PINS = "-o Dir::Etc::PreferencesParts=/dev/null"

# With these fields, which Debian's backports have too, apt takes a package from the suite only if it is pinned.
_NOT_AUTOMATIC = {"NotAutomatic": "yes", "ButAutomaticUpgrades": "yes"}

_DIVERT = 'chroot "$1" dpkg-divert --local --rename --divert FILE.real --add FILE'

Progress = Callable[[str], None]


def image_path(name: str, release: str = RELEASE) -> Path:
    """Return the image's cache directory, which holds `rootfs` and an optional package repository `repo`."""
    return IMAGES / recipe(name, release).hash


async def ensure(name: str, progress: Progress, release: str = RELEASE) -> Path:
    """Build the image unless it is cached, and return its directory. Concurrent builds wait for each other."""
    wanted = recipe(name, release)
    final = image_path(name, release)
    if final.is_dir():
        return final
    async with locked(IMAGES / f"{wanted.hash}.lock", f"building the {name} image", BUILD_SECONDS):
        if not final.is_dir():
            title = RELEASES[release].title
            progress(
                f"building the {name} image of {title} for first use ({len(wanted.packages)} packages and dependencies)"
            )
            await _build(wanted, final)
    return final


async def _build(wanted: Recipe, final: Path) -> None:
    """Build the image in a temporary directory and then rename it, so that an incomplete image is never used."""
    building = final.with_name(f"{final.name}.building")
    _remove(building)
    building.mkdir(parents=True)
    root = building / "rootfs"
    try:
        await _bootstrap(wanted, root)
        if wanted.offered:
            await _repository(wanted, root, building / "repo")
        await asyncio.to_thread(_finish, wanted, root)
        if LOCALES in wanted.files:
            await run(["chroot", str(root), "/usr/sbin/locale-gen"], seconds=BUILD_SECONDS)
    except BaseException:
        _remove(building)
        raise
    (building / "recipe").write_text(f"{wanted}\n")
    building.rename(final)


def _remove(building: Path) -> None:
    """Remove a build directory, but refuse if a killed build left mounts such as /proc or /dev inside it."""
    mounted = [line.split()[1] for line in Path("/proc/self/mounts").read_text().splitlines()]
    inside = [place for place in mounted if building in Path(place).parents]
    if inside:
        raise LabError(
            f"{building} still has mounts from an interrupted build",
            advice=f"Remove the mounts as root: umount {' '.join(inside)}",
        )
    if building.exists():
        shutil.rmtree(building)


async def _bootstrap(wanted: Recipe, root: Path) -> None:
    release = RELEASES[BACKPORTS if wanted.offers_backports else wanted.release]
    with TemporaryDirectory(prefix="meshctl-image-") as scratch:
        argv = ["--variant=apt", f"--include={','.join(wanted.packages)}"]
        argv += [_backports(release, Path(scratch, "preference"))] if release.second_suite else []
        for together in (" ".join(wanted.offered), *wanted.alternatives):
            argv += [f"--customize-hook={_DOWNLOAD}{together}"] if together else []
        if wanted.offers_backports:
            argv.append(f"--customize-hook={_DOWNLOAD}{_WITHOUT_PINS} {' '.join(wanted.offered)}")
        argv += ["--skip=cleanup/apt/cache"] if wanted.offered else []
        argv += ['--customize-hook=chroot "$1" systemctl enable ' + " ".join(wanted.enabled)]
        argv += [f"--customize-hook={_DIVERT.replace('FILE', f'/{name}')}" for name in wanted.diverted]
        await mmdebstrap(release.codename, str(root), argv, Path(scratch))


async def mmdebstrap(codename: str, target: str, options: Sequence[str], scratch: Path) -> None:
    """Install a release of Debian from this machine's mirrors. `scratch` is a directory for apt's settings."""
    listed, settings = scratch / "sources.list", scratch / "apt.conf"
    listed.write_text(await mirror.sources(codename))
    settings.write_text(await mirror.proxy_options())
    proxy = [f"--aptopt={settings}"] if settings.stat().st_size else []
    sources = [str(listed)] if listed.stat().st_size else []
    await run(["mmdebstrap", "--mode=root", *proxy, *options, codename, target, *sources], seconds=BUILD_SECONDS)


def _backports(release: Release, file: Path) -> str:
    """Write the apt preferences to `file`, and return the mmdebstrap hook that enables the second suite."""
    file.write_text(preference(release))
    hook = _BACKPORTS.replace("CODENAME", release.codename).replace("SUITE", release.second_suite)
    return f"--setup-hook={hook.replace('PREFERENCE', str(file))}"


async def _repository(wanted: Recipe, root: Path, repo: Path) -> None:
    """Move the downloaded packages into a local apt repository."""
    repo.mkdir()
    repo.chmod(0o755)  # apt reads the directory as an unprivileged user.
    downloaded = set((root / "var/cache/apt/archives").glob("*.deb"))
    backported = {package for package in downloaded if wanted.offers_backports and "~bpo" in package.name}
    for package in downloaded - backported:
        shutil.move(package, repo / package.name)
    index = await suites.package_index(repo, ".")
    if not index:
        raise LabError("the image's package repository is empty", advice="Check that your apt mirror is reachable.")
    (repo / "Packages").write_text(index)
    if wanted.offers_backports:
        await _add_backports_suite(repo, backported)


async def _add_backports_suite(repo: Path, packages: Iterable[Path]) -> None:
    (repo / "pool").mkdir()
    for package in packages:
        shutil.move(package, repo / "pool" / package.name)
    await suites.write_suite(repo, BACKPORTS, await suites.package_index(repo, "pool"), _NOT_AUTOMATIC)


def _finish(wanted: Recipe, root: Path) -> None:
    """Remove host identities and mirror settings from the image, and add the lab's own files."""
    for key in (root / "etc/ssh").glob("ssh_host_*"):
        key.unlink()
    apt = ("etc/apt/apt.conf.d/99mmdebstrap", "etc/apt/preferences.d/backports")
    for name in ("etc/hostname", "etc/resolv.conf", *apt):
        (root / name).unlink(missing_ok=True)
    files = RootFiles(root)
    files.write("etc/machine-id", "")
    listed = "deb [trusted=yes] file:/srv/repo ./\n" if wanted.offered else "# no network, no packages\n"
    if wanted.offers_backports:
        listed += f"deb [trusted=yes] file:/srv/repo {BACKPORTS} main\n"
    files.write("etc/apt/sources.list", listed)
    files.folder("srv/repo")
    for extra in (root / "etc/apt/sources.list.d").iterdir():
        extra.unlink()
    for unit in wanted.masked:
        (root / "etc/systemd/system" / unit).unlink(missing_ok=True)
        (root / "etc/systemd/system" / unit).symlink_to("/dev/null")
    for name, text in wanted.files.items():
        files.write(name, text, 0o755 if text.startswith("#!") else 0o440 if "/sudoers.d/" in name else 0o644)
