"""Pack `meshctl.agent` into one archive, and run its programs on the hosts.

The archive is named by its content and never overwritten, because a running Python reads it again for a late import.
"""

import asyncio
import functools
import hashlib
import io
import re
import zipfile
from collections.abc import Collection
from dataclasses import dataclass
from pathlib import Path

import meshctl.agent
from meshctl.agent.host_processes import command_lines_of
from meshctl.host.base import File, Files, Host, Result
from meshctl.services.systemd.removal import erase
from meshctl.services.systemd.resident import keep_running, retire, unit_file
from meshctl.topology import Topology

DIRECTORY = "/usr/local/lib/meshctl/agent"
FORMER = "0.2.0 or earlier"
"""The version of the source trees and the script that the releases without an archive have installed."""

_FORMER_PATHS = tuple(
    f"/usr/local/lib/meshctl/{name}"
    for name in ("healing", "instances", "gateway-watch", "monitoring/exporter/meshctl", "strays")
)
_FORMER_COMMAND = re.compile(r"-m meshctl\.roles\.(healing|instances|gateway_watch|monitoring)\.|/meshctl/strays ")
_ARCHIVE = re.compile(rf"{DIRECTORY}/(\w+)\.pyz")
_SURVEY = f"""grep -hs ^Exec /etc/systemd/system/meshctl-*.service; {command_lines_of("python3,strays")}
echo ---; ls -d "$0"/*.pyz "$@" 2>/dev/null; true"""


@functools.cache
def archive() -> tuple[str, bytes]:
    """Return the version and the content of the archive. It is not compressed, because zlib's output can vary."""
    package, content = Path(meshctl.agent.__file__).parent, io.BytesIO()
    sources = {f"meshctl/agent/{one.relative_to(package)}": one.read_bytes() for one in package.rglob("*.py")}
    sources |= {"meshctl/__init__.py": b"", "__main__.py": b"from meshctl.agent.__main__ import main\nmain()\n"}
    with zipfile.ZipFile(content, "w") as packed:
        for name in sorted(sources):
            packed.writestr(zipfile.ZipInfo(name), sources[name])
    return hashlib.sha256(content.getvalue()).hexdigest()[:12], content.getvalue()


def _path(version: str) -> str:
    return f"{DIRECTORY}/{version}.pyz"


def files() -> Files:
    return {_path(archive()[0]): File(archive()[1])}


def command(topology: Topology, program: str, *arguments: object) -> list[str]:
    """Return the command that runs one of the programs in `meshctl/agent/__main__.py`."""
    slow = f"{topology.timeouts.stretched(1):g}"
    return ["/usr/bin/python3", "-BS", _path(archive()[0]), program, slow, *map(str, arguments)]


async def call(host: Host, argv: list[str], *, reason: str, seconds: float, ok: Collection[int] = (0,)) -> Result:
    """Run a `command` once. The archive is installed first, because another version may have built the cluster."""
    await host.put(files())
    return await host.run(argv, reason=reason, timeout=seconds, ok=ok)


@dataclass(frozen=True, slots=True)
class Installation:
    """The versions of the agent on one host."""

    used: frozenset[str]
    """The versions that a unit or a process uses."""
    obsolete: tuple[str, ...]
    """The paths of the other versions, apart from this meshctl's own."""


async def survey(host: Host) -> Installation:
    """Return the versions of the agent on a host."""
    commands, _, paths = (await host.query(["sh", "-c", _SURVEY, DIRECTORY, *_FORMER_PATHS])).stdout.partition("---\n")
    used = set(_ARCHIVE.findall(commands))
    if _FORMER_COMMAND.search(commands):
        used.add(FORMER)
    versions = {path: found[1] if (found := _ARCHIVE.match(path)) else FORMER for path in paths.split()}
    return Installation(frozenset(used), tuple(one for one in versions if versions[one] not in {*used, archive()[0]}))


async def run_service(host: Host, unit: str, unit_files: Files) -> bool:
    """Keep a service of the agent running, and return whether it was newly enabled.

    The last service that leaves an earlier version deletes it.
    """
    enabled, before = await asyncio.gather(keep_running(host, unit, unit_files), survey(host))
    if before.obsolete or before.used - {archive()[0]}:
        await delete_obsolete(host)
    return enabled


async def update_service(host: Host, unit: str, unit_files: Files) -> None:
    """Give a service its files if it is installed with another version of the agent."""
    installed = await host.read(unit_file(unit)) or ""
    if set(_ARCHIVE.findall(installed)) - {archive()[0]}:
        await run_service(host, unit, unit_files)


async def remove_service(host: Host, unit: str, *paths: str, reason: str) -> None:
    """Stop and remove a service of the agent."""
    await retire(host, unit, *paths, reason=reason)
    await delete_obsolete(host)


async def delete_obsolete(host: Host) -> None:
    """Delete the versions of the agent that nothing uses any longer."""
    if paths := (await survey(host)).obsolete:
        await erase(host, *paths, reason="no service uses this version of the agent any longer")
