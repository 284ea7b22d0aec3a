"""Configure a host's apt for the site's proxy and mirrors, and check that they work before anything is changed."""

import asyncio
import base64
import shlex
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from pathlib import Path

from meshctl.errors import RefusedError
from meshctl.host.base import File, Files, Host, text
from meshctl.host.managed import HEADER
from meshctl.services.apt import UPDATE, software
from meshctl.services.apt.distributions import Distribution
from meshctl.services.apt.redirect import MIRRORS, is_official, redirected
from meshctl.services.apt.sources import Entry, entries
from meshctl.services.parsing import parse_output, parser
from meshctl.services.systemd.removal import copy_of, erase, give_back, present
from meshctl.topology.site import Packages

PROXY = "/etc/apt/apt.conf.d/zz-meshctl-proxy"
"""The file with the proxy settings. Its name sorts last, so that it overrides the owner's files."""

_SCRIPT = Path(__file__).with_suffix(".sh").read_bytes()
_SUFFIXES = (".list", ".sources")


@dataclass(frozen=True, slots=True)
class Sources:
    """A host's sources files and their modes, and the URLs that are known to be third-party repositories."""

    texts: Mapping[str, str]
    modes: Mapping[str, int]
    foreign: frozenset[str]


def proxy_files(packages: Packages) -> Files:
    """Return apt's proxy settings, or no files if no proxy is configured."""
    return {PROXY: text(f"# {HEADER}\n{_proxy_settings(packages)}")} if packages.proxy else {}


def _proxy_settings(packages: Packages) -> str:
    # Debian's installer writes its proxy to /etc/apt/apt.conf, which apt reads last. Only `Binary::` overrides it.
    scopes = ("", "Binary::apt::", "Binary::apt-get::", "Binary::apt-helper::") if packages.proxy else ()
    return "".join(
        f'{scope}Acquire::{scheme}::Proxy "{packages.proxy}";\n' for scope in scopes for scheme in ("http", "https")
    )


async def configure(host: Host, packages: Packages, release: Distribution, added: Files, *, installing: bool) -> None:
    """Write the proxy, the mirrors and the apt files in `added`, and undo the keys that are no longer configured.

    Raise RefusedError if apt cannot use the servers. They are checked only if the host's configuration changes or the
    caller is `installing` packages.
    """
    mirrored, proxied = await asyncio.gather(host.read(MIRRORS), host.read(PROXY))
    files = await source_files(host, packages, release, added) if packages.mirrors or mirrored else added
    wanted = {**proxy_files(packages), **files}
    if packages.servers and (installing or await host.differing(wanted)):
        await check(host, packages, release, files)
    if MIRRORS in wanted:  # This file is written first and deleted last, because it shows that there is work to undo.
        await host.put({MIRRORS: wanted.pop(MIRRORS)})
    await host.put(wanted)
    if mirrored and not packages.mirrors:
        reason = "no package mirror is configured"
        await erase(host, *await present(host, copy_of("/etc/apt/sources.list*")), reason=reason)
        await give_back(host, [MIRRORS], reason=reason)
    if proxied and not packages.proxy:
        await give_back(host, [PROXY], reason="no package proxy is configured")


async def is_configured(host: Host) -> bool:
    """Return whether the host has meshctl's files for a proxy or a mirror."""
    return any(await asyncio.gather(host.read(MIRRORS), host.read(PROXY)))


async def restore(host: Host) -> None:
    """Remove the proxy and the mirrors from a host, and enable its own sources again."""
    if await is_configured(host):
        await configure(host, Packages(), await _release(host), {}, installing=False)


async def source_files(host: Host, packages: Packages, release: Distribution, added: Files) -> Files:
    """Return the files to write so that the host's sources, and those in `added`, use the configured mirrors."""
    seen = await _read_sources(host)
    wanted = redirected({**seen.texts, **_texts(added)}, packages, release, seen.foreign)
    changed = {  # A URL with an @ contains a password, which `plan` must not show.
        path: File(content.encode(errors="surrogateescape"), seen.modes.get(path, 0o644), secret="@" in content)
        for path, content in wanted.items()
        if path in added or content != seen.texts.get(path)
    }
    return {**added, **changed}


async def check_current(host: Host, packages: Packages) -> None:
    """Raise RefusedError if a proxy or mirror is configured and the host cannot use it."""
    if packages.servers:
        await check(host, packages, await _release(host), {})


async def check(host: Host, packages: Packages, release: Distribution, pending: Files) -> None:
    """Raise RefusedError unless apt could verify the Release files after the `pending` files are written."""
    seen = await _read_sources(host)
    files = {**seen.texts, **_texts(pending)}
    if packages.mirrors:
        checked = entries(MIRRORS, files.get(MIRRORS, ""))
    else:  # One of the host's own entries is enough to test the proxy.
        own = (entry for path, content in files.items() if path != MIRRORS for entry in entries(path, content))
        official = (entry for entry in own if is_official(entry, release, seen.foreign))
        checked = [entry for entry in official if not entry.uris[0].startswith("cdrom:")][:1]
    result = await host.query(
        ["sh", "-s", "--", "check"], stdin=check_script(checked, packages), timeout=UPDATE, ok=None
    )
    if not result.ok:
        raise _refusal(host, packages, result.stderr)


def check_script(checked: Iterable[Entry], packages: Packages) -> bytes:
    """Return the script that checks the entries. `target=none` keeps apt from downloading their package lists."""
    lines = (f"deb [target=none] {uri} {suite} main" for one in checked for uri in one.uris for suite in one.suites)
    listed, proxy = shlex.quote("\n".join(lines)), shlex.quote(_proxy_settings(packages))
    return f"listed={listed}\nproxy={proxy}\n".encode() + _SCRIPT


def _refusal(host: Host, packages: Packages, stderr: str) -> RefusedError:
    error = " ".join(stderr.strip().partition("\n")[0].removeprefix("E: ").removeprefix("W: ").split())
    keys = ", ".join(f"`packages.{key}`" for key in packages.servers)
    if "is not signed" in stderr:
        advice = "If the mirror has its own signing key, put that key into /etc/apt/trusted.gpg.d on every host."
    elif "does not have a Release file" in stderr:
        advice = "The URL must be the directory that contains `dists`, and the mirror must carry this suite."
        if "trixie-backports" in stderr:
            advice += (
                " Incus 7.0 comes from there. With `incus_series: 6.0` and `accept: [unpatched-incus]`, a new cluster "
                "needs no backports."
            )
    else:
        advice = "The server must be running and reachable from this host."
    what = f"apt cannot use the package {'mirror' if packages.mirrors else 'proxy'}: {error}"
    return RefusedError(host.name, what, advice=f"Check {keys}. {advice}")


def _texts(files: Files) -> dict[str, str]:
    return {
        path: one.content.decode(errors="surrogateescape") for path, one in files.items() if path.endswith(_SUFFIXES)
    }


async def _release(host: Host) -> Distribution:
    return software.distribution(host, (await host.query(software.OS_RELEASE)).stdout)


async def _read_sources(host: Host) -> Sources:
    argv = ["sh", "-s", "--", "sources"]
    return parse_output(host.name, argv, parse_sources, (await host.query(argv, stdin=_SCRIPT, timeout=UPDATE)).stdout)


@parser
def parse_sources(output: str) -> Sources:
    """Parse the output of `mirrors.sh sources`."""
    rows = [line.split(" ", 3) for line in output.splitlines()]
    files = [row[1:] for row in rows if row[0] == "file"]
    return Sources(
        {path: base64.b64decode(content).decode(errors="surrogateescape") for _, content, path in files},
        {path: int(mode, 8) for mode, _, path in files},
        frozenset(row[1].rstrip("/") for row in rows if row[0] == "foreign"),
    )
