"""Helpers for each role's `removal.py`, which stop units, delete files and restore the original files."""

import asyncio
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass

from meshctl.contract.cluster import Cluster
from meshctl.host import originals
from meshctl.host.base import Files, Host, text
from meshctl.host.managed import HEADER
from meshctl.services.parsing import parse_output, parser
from meshctl.services.systemd.units import units, unread

_PRESENT = 'for path; do if [ -e "$path" ] || [ -L "$path" ]; then echo "$path"; fi; done'
# The patterns come from meshctl itself, and the paths contain no spaces.
_EXPAND = (
    'for pattern; do for path in $pattern; do if [ -e "$path" ] || [ -L "$path" ]; then echo "$path"; fi; done; done'
)

STOPPING = 120.0
"""The timeout for stopping services, in seconds. systemd kills a service that has not stopped after 90 s."""


async def present(host: Host, *paths: str) -> list[str]:
    """Return the paths that exist on the host. Shell patterns (`*`) are allowed."""
    return (await host.query(["sh", "-c", _EXPAND, "sh", *paths])).stdout.split()


async def present_anywhere(cluster: Cluster, *paths: str) -> bool:
    """Return whether one of the paths exists on a host that was reached. Shell patterns (`*`) are allowed."""
    return any(await asyncio.gather(*(present(host, *paths) for host in cluster.hosts.values())))


@dataclass(frozen=True, slots=True)
class Fates:
    """The files in /etc that are deleted or restored when meshctl is removed. Missing files are in neither list."""

    gone: tuple[str, ...] = ()
    """The files to delete, because they did not exist before meshctl wrote them."""
    back: tuple[str, ...] = ()
    """The files to restore to the content that they had before meshctl replaced them."""

    def __bool__(self) -> bool:
        return bool(self.gone or self.back)


def copy_of(path: str) -> str:
    """Return the path at which a host keeps the original of a file that meshctl replaced."""
    return f"{originals.COPIES}{path}"


async def fates(host: Host, paths: Iterable[str], *, certain: Collection[str] = ()) -> Fates:
    """Return which of the files would be deleted and which would be restored, without changing anything.

    The paths in `certain` are treated as written by meshctl, regardless of their content and of the host's records.
    """
    argv = originals.calling("fates", _marked(paths, certain))
    return parse_output(host.name, argv, _fates, (await host.query(argv, stdin=originals.SCRIPT)).stdout)


async def give_back(
    host: Host, paths: Iterable[str], *, reason: str, certain: Collection[str] = (), defaults: Files | None = None
) -> None:
    """Delete the files that meshctl wrote and restore the originals. The operator's own files are kept.

    `defaults` supplies the content for package files whose original was not saved.
    """
    found = await fates(host, paths, certain=certain)
    plain = {path: file for path, file in (defaults or {}).items() if path in found.gone}
    await host.put(plain)
    if changed := [path for path in (*found.gone, *found.back) if path not in plain]:
        argv = originals.calling("give_back", _marked(changed, certain))
        await host.run(argv, stdin=originals.SCRIPT, reason=reason)


async def withdraw(host: Host, path: str, unit: str, *, reason: str) -> None:
    """Remove a configuration file that meshctl wrote, and restart the unit that reads it.

    The file is first emptied, and is deleted only after the restart. If meshctl is killed in between, the next run
    still finds the file and completes the restart.
    """
    if await present(host, path):
        if await host.put({path: text(f"# {HEADER}\n")}) or await unread(host, unit, path):
            await host.run(["systemctl", "try-restart", unit], reason=reason)
        await give_back(host, [path], reason=reason)


def _marked(paths: Iterable[str], certain: Collection[str]) -> list[str]:
    return [f"={path}" if path in certain else path for path in paths]


@parser
def _fates(output: str) -> Fates:
    """Parse lines such as `back /etc/frr/frr.conf`, which say whether a file is restored or deleted."""
    found = [line.split(" ", 1) for line in output.splitlines()]
    return Fates(*(tuple(path for fate, path in found if fate == one) for one in ("gone", "back")))


async def erase(host: Host, *paths: str, reason: str) -> None:
    """Delete meshctl's own files and directories if they exist. Use `give_back` for files in /etc."""
    if found := (await host.query(["sh", "-c", _PRESENT, "sh", *paths])).stdout.splitlines():
        await host.run(["rm", "-rf", "--one-file-system", "--", *found], reason=reason)


async def stop(host: Host, *names: str, reason: str, disable: bool = True) -> None:
    """Stop units and, by default, disable them. Patterns such as `ceph-osd@*` match the loaded units."""
    seen = (await units(host, *names)).values()
    running = [unit.name for unit in seen if unit.state in {"active", "activating", "reloading", "failed"}]
    await _each(host, ["systemctl", "stop"], running, reason)
    if disable:
        await _each(host, ["systemctl", "disable"], [unit.name for unit in seen if unit.enabled], reason)


async def _each(host: Host, command: Sequence[str], names: Sequence[str], reason: str) -> None:
    if names:
        await host.run([*command, "--", *names], reason=reason, timeout=STOPPING)
