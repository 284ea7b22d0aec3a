"""Read the certificates and the CAs that the hosts have."""

import asyncio
from collections.abc import Iterable, Mapping

from meshctl.contract.cluster import Cluster
from meshctl.errors import CommandTimeout
from meshctl.host.base import Host
from meshctl.pki.ca import Authority
from meshctl.pki.certs import bundle
from meshctl.services import tls
from meshctl.services.incus import daemon
from meshctl.services.systemd.units import has_exited

from .parse import HostCertificates

_INCUS = ("/var/lib/incus/cluster.crt", "/var/lib/incus/server.crt")


async def read_certificates(cluster: Cluster, paths: tls.Paths) -> dict[str, HostCertificates]:
    """Read each host's certificate and trusted CAs, without transferring the private key."""
    return await cluster.each(lambda _node, host: _read_host(host, paths))


async def _read_host(host: Host, paths: tls.Paths) -> HostCertificates:
    # The empty passphrase keeps openssl from prompting for an encrypted key. A new host may not have openssl yet.
    public_half = ["openssl", "pkey", "-in", paths.key, "-pubout", "-passin", "pass:"]
    ca, certificate, public_key, mode, trusted = await asyncio.gather(
        host.read(paths.trusted),
        host.read(paths.certificate),
        host.query(public_half, ok=None),
        host.query(["stat", "-c", "%a %U:%G", paths.key], ok=(0, 1)),
        host.query(["openssl", "verify", "-CAfile", paths.trusted, paths.certificate], ok=None),
    )
    return HostCertificates(ca or "", certificate or "", public_key.stdout, mode.stdout.strip(), trusted.ok)


async def read_authority(cluster: Cluster, path: str) -> Authority | None:
    """Return the CA that the hosts keep in this file. After an interrupted replacement, that is the newest one."""
    texts = await cluster.each(lambda _node, host: host.read(path))
    found = filter(None, (Authority.parse(text or "") for text in texts.values()))
    return max(found, key=lambda authority: authority.begins, default=None)


def all_cas(hosts: Iterable[HostCertificates]) -> list[str]:
    """Return the CAs that at least one host trusts."""
    return list(dict.fromkeys(ca for carried in hosts for ca in carried.trusts))


async def certificates(host: Host) -> dict[str, str]:
    """Return all certificates on a host, keyed by path or by the `incus config get` command that shows them."""
    paths = (tls.CA, tls.CERTIFICATE, tls.HTTPS_CA, tls.HTTPS_CERTIFICATE, *_INCUS)
    setting = ["incus", "config", "get", "network.ovn.client_cert"]
    found, client = await asyncio.gather(
        asyncio.gather(*(host.read(path) for path in paths)), _read_setting(host, setting)
    )
    named: Mapping[str, str | None] = {**dict(zip(paths, found, strict=True)), " ".join(setting): client}
    return {label: pem for path, content in named.items() for label, pem in _labelled_certificates(path, content or "")}


async def _read_setting(host: Host, argv: list[str]) -> str | None:
    """Return an Incus setting, or None if Incus fails or hangs, as it does when its own certificate has expired."""
    if await has_exited(host, daemon.UNIT):
        return None
    try:
        result = await host.query(argv, ok=None)
    except CommandTimeout:
        return None
    return result.stdout if result.ok else None


def _labelled_certificates(path: str, content: str) -> list[tuple[str, str]]:
    """Return a label and the PEM text for each certificate in a file.

    During a CA rotation, the CA file contains two certificates.
    """
    found = bundle(content)
    return [(path if len(found) == 1 else f"{path} ({i})", pem) for i, pem in enumerate(found, 1)]
