"""Install a copy of meshctl on a host, with the same version and libraries as on the operator's machine.

Debian 12 lacks some of the libraries, and hosts may have no internet access. pip on the operator's machine therefore
downloads wheels for the hosts' Python. If the operator's version of a library needs a newer Python than the hosts
have, they get the newest earlier version that meshctl accepts.
"""

import asyncio
import fcntl
import hashlib
import io
import os
import subprocess
import sys
import zipfile
from dataclasses import dataclass
from functools import cache
from importlib import import_module, metadata
from pathlib import Path
from tempfile import TemporaryDirectory

from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

import meshctl
from meshctl.contract.role_packages import GROUP, external_roles
from meshctl.errors import MeshctlError, RefusedError
from meshctl.host.base import Host
from meshctl.services.parsing import parse_output, parser
from meshctl.services.systemd.removal import present

from .files import PROGRAM

MARK = f"{PROGRAM}/version"
SECONDS = 600.0

_PLATFORM = "import os, sys; print(sys.version_info[1], os.uname()[4], os.confstr('CS_GNU_LIBC_VERSION').split('.')[1])"
_OLDEST = 11
_INSTALL = """
set -eu
cd "$1.new"
rm -rf ./*
cat >all.zip
/usr/bin/python3 -m zipfile -e all.zip .
for wheel in *.whl; do /usr/bin/python3 -m zipfile -e "$wheel" .; done
rm all.zip ./*.whl
/usr/bin/python3 -S -c 'import pyrage, meshctl.operations.scheduled.runner'
sync -f .
rm -rf "$1/version" "$1"
mv "$1.new" "$1"
echo "$2" >"$1/version"
"""

_failed_downloads: dict[Path, OSError | subprocess.TimeoutExpired] = {}
"""The errors of this process by cache directory. A bootstrap asks three times, and pip may take minutes to give up."""


@dataclass(frozen=True, slots=True)
class Platform:
    """The platform that wheels must match. `python` and `glibc` are the minor versions of Python 3 and glibc 2."""

    python: int
    machine: str
    glibc: int

    def __str__(self) -> str:
        return f"python3.{self.python}-{self.machine}"


@parser
def _platform(output: str) -> Platform:
    python, machine, glibc = output.split()
    if not machine.isidentifier():
        raise ValueError("the CPU architecture is not valid")
    return Platform(int(python), machine, int(glibc))


async def read_installation(host: Host) -> tuple[Platform | None, str]:
    """Return the host's platform (None without Python) and the version marker of its copy of meshctl.

    Raise RefusedError if the host's Python is too old.
    """
    argv = ["/usr/bin/python3", "-Sc", _PLATFORM]
    result, mark = await asyncio.gather(host.query(argv, ok=(0, 127)), host.read(MARK))
    found = parse_output(host.name, argv, _platform, result.stdout) if result.ok else None
    if found and found.python < _OLDEST:
        advice = "Remove any `reboot` and `backup` from the topology, and run them from another machine."
        raise RefusedError(
            host.name, f"timers need Python 3.{_OLDEST}, but the host has 3.{found.python}", advice=advice
        )
    return found, (mark or "").strip()


async def outdated_platform(host: Host) -> Platform | None:
    """Return the host's platform if the host lacks this version of meshctl, or else None."""
    found, mark = await read_installation(host)
    return found if found and mark != _version(found) else None


async def install(host: Host) -> None:
    """Install this version of meshctl on the host. The old copy is replaced only if the new one can be imported."""
    if not (found := await outdated_platform(host)):
        return
    await host.run(["mkdir", "-p", f"{PROGRAM}.new"], reason="the timers need this version of meshctl")

    async def lacking() -> str:
        return "" if await present(host, f"{PROGRAM}.new") else "the installation directory is missing"

    await host.until("meshctl and its libraries", lacking, timeout=2)  # `plan` stops here, before any download.
    argv, content = ["sh", "-c", _INSTALL, "sh", PROGRAM, _version(found)], await asyncio.to_thread(_bundle, found)
    await host.run(argv, stdin=content, reason="the timers need meshctl and its libraries", timeout=SECONDS)


def wheels(platform: Platform) -> list[Path]:
    """Return the wheels for the platform, downloading them unless cached. Raise MeshctlError if that fails."""
    base = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache", "meshctl/wheels")
    directory = base / f"{platform}-{platform.glibc}-{_digest(_libraries())}"
    try:
        if directory in _failed_downloads:
            raise _failed_downloads[directory]
        base.mkdir(parents=True, exist_ok=True)
        with (base / "lock").open("w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)  # Other threads and the runs of other clusters share the cache.
            if not directory.is_dir():
                with TemporaryDirectory(dir=base) as scratch:
                    _download(platform, Path(scratch)).rename(directory)
    except (OSError, subprocess.TimeoutExpired) as error:
        _failed_downloads[directory] = error
        raise MeshctlError(
            f"cannot download the Python libraries for the hosts' copy of meshctl ({platform}): {error}",
            advice=f"Check that `{sys.executable} -m pip download` works on this machine, "
            "using a package index or $PIP_FIND_LINKS.",
        ) from error
    return sorted(directory.glob("*.whl"))


def _download(platform: Platform, scratch: Path) -> Path:
    limits = {dist.name: f"{dist.name}<={dist.version}\n" for dist in reversed(list(metadata.distributions()))}
    (scratch / "versions").write_text("".join(limits.values()))
    tags = ("manylinux2014", *(f"manylinux_2_{minor}" for minor in range(17, platform.glibc + 1)))
    argv = [sys.executable, "-m", "pip", "download", "-q", "--disable-pip-version-check", "--only-binary=:all:"]
    argv += [f"--python-version=3.{platform.python}", *(f"--platform={tag}_{platform.machine}" for tag in tags)]
    argv += [f"--dest={scratch}/wheels", f"--constraint={scratch}/versions", *_libraries()]
    process = subprocess.run(argv, capture_output=True, text=True, timeout=SECONDS, check=False)
    if process.returncode:
        raise OSError(process.stderr.strip().rpartition("\n")[2])
    return scratch / "wheels"


def _bundle(platform: Platform) -> bytes:
    with zipfile.ZipFile(whole := io.BytesIO(), "w") as bundle:
        for name, content in (_sources() | {wheel.name: wheel.read_bytes() for wheel in wheels(platform)}).items():
            bundle.writestr(name, content)
    return whole.getvalue()


@cache
def _version(platform: Platform) -> str:
    return f"{platform} {_digest((_libraries(), _sources()))}"


def _libraries() -> list[str]:
    """Return the requirements of meshctl and of external roles, each up to its version on the controller."""
    bundled = {"meshctl", *(entry.dist.name for entry in external_roles() if entry.dist)}
    required = [Requirement(line) for name in sorted(bundled) for line in metadata.requires(name) or ()]
    omitted = {"pip", *map(canonicalize_name, bundled)}
    return [
        _up_to_installed_version(needed)
        for needed in required
        if canonicalize_name(needed.name) not in omitted and (not needed.marker or needed.marker.evaluate())
    ]


def _up_to_installed_version(needed: Requirement) -> str:
    versions = needed.specifier & f"<={metadata.version(needed.name)}"
    return f"{needed.name}{versions}"


def _sources() -> dict[str, bytes]:
    """Return the files of meshctl and of external roles, so that scheduled runs use the same roles as the operator."""
    entries = "".join(f"{entry.name} = {entry.module}\n" for entry in external_roles())
    files = {
        "external_roles-0.dist-info/METADATA": b"Name: external-roles\nVersion: 0\n",
        "external_roles-0.dist-info/entry_points.txt": f"[{GROUP}]\n{entries}".encode(),
    }
    for package in sorted({"meshctl", *(entry.module.partition(".")[0] for entry in external_roles())}):
        for directory in import_module(package).__path__:
            files |= _package_files(Path(directory))
    return files


def _package_files(top: Path) -> dict[str, bytes]:
    examples = Path(meshctl.__file__).with_name("examples")  # In a clone, operators keep their own files there.
    found = (Path(directory, name) for directory, _, names in os.walk(top, followlinks=True) for name in names)
    wanted = sorted(path for path in found if "__pycache__" not in path.parts and path.suffix != ".md")
    return {
        str(path.relative_to(top.parent)): path.read_bytes() for path in wanted if not path.is_relative_to(examples)
    }


def _digest(value: object) -> str:
    return hashlib.sha256(repr(value).encode()).hexdigest()[:16]
