"""Configure the apt source of `packages.ceph`, and pin it to Ceph's packages."""

import base64
from pathlib import Path

from meshctl.errors import RefusedError
from meshctl.host.base import File, Files, Host, text
from meshctl.host.managed import HEADER
from meshctl.services.apt import UPDATE
from meshctl.services.apt.distributions import Distribution
from meshctl.services.systemd.removal import erase, present
from meshctl.topology import Topology
from meshctl.topology.named_files import resolve_path
from meshctl.topology.site import CephSource, server_of

SOURCE = "/etc/apt/sources.list.d/meshctl-ceph.sources"
PREFERENCES = "/etc/apt/preferences.d/meshctl-ceph.pref"
KEYRING = "/etc/apt/keyrings/meshctl-ceph"
"""The path of the signing key without its suffix, by which apt tells an armoured key from a binary one."""
_CHECK = Path(__file__).with_suffix(".sh").read_bytes()


def _suffix(key: bytes) -> str:
    return ".asc" if b"-----BEGIN PGP" in key else ".gpg"


def _files(source: CephSource, suite: str, key: bytes) -> Files:
    """Return the files. With the priority 1, the source's other packages replace none of the distribution's."""
    pin, keyring = f'Pin: origin "{server_of(source.url)}"\nPin-Priority:', KEYRING + _suffix(key)
    entry = f"URIs: {source.url}\nSuites: {suite}\nComponents: {source.component}\nSigned-By: {keyring}"
    return {
        keyring: File(key),
        PREFERENCES: text(f"# {HEADER}\nPackage: src:ceph\n{pin} 600\n\nPackage: *\n{pin} 1\n"),
        SOURCE: text(f"# {HEADER}\nTypes: deb\n{entry}\n"),
    }


async def configure(host: Host, topology: Topology, release: Distribution, *, exists: bool) -> None:
    """Write or remove the source. Raise RefusedError before any change if apt cannot use it."""
    if not (source := topology.packages.ceph):
        if exists:
            await remove(host, reason="`packages.ceph` is not configured")
        return
    try:
        key = resolve_path(topology, source.key).read_bytes()
    except OSError as error:
        what = f"the signing key {source.key} cannot be read: {error.strerror}"
        raise RefusedError(host.name, what, advice="Correct `packages.ceph.key`.") from None
    suite = source.suite or release.codename
    if await host.differing(files := _files(source, suite, key)):
        words = [source.url, suite, source.component, server_of(source.url), _suffix(key)]
        argv = ["sh", "-s", "--", *words, topology.packages.proxy or ""]
        result = await host.query(argv, stdin=b"key=%b\n%b" % (base64.b64encode(key), _CHECK), timeout=UPDATE, ok=None)
        if not result.ok:
            what = f"apt cannot take Ceph from {source.url}: {' '.join(result.stderr.split())}"
            raise RefusedError(
                host.name, what, advice="Check `url`, `suite`, `component` and `key` in `packages.ceph`."
            )
        await host.put(files)


async def remove(host: Host, *, reason: str) -> None:
    await erase(host, *await present(host, SOURCE, PREFERENCES, f"{KEYRING}.*"), reason=reason)
