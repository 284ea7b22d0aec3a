"""Replace the Incus cluster certificate, which all members share, if it has expired or differs between them.

In both cases the members reject each other's connections, so `incus cluster update-certificate` fails.
"""

import asyncio
from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass
from datetime import UTC, datetime

from meshctl.contract.cluster import Cluster
from meshctl.host.base import Host, text
from meshctl.pki.certs import inspect, same
from meshctl.pki.issuing import Leaf, self_signed
from meshctl.pki.reissuing import with_names
from meshctl.services.incus import daemon
from meshctl.services.together import together
from meshctl.topology import Node, endpoint

from . import member_certificates

CERTIFICATE, KEY = "/var/lib/incus/cluster.crt", "/var/lib/incus/cluster.key"

_SERVED = 'timeout $((5 * ${MESHCTL_SLOW:-1})) openssl s_client -connect "$1" </dev/null 2>/dev/null | openssl x509'
_START = 300.0


@dataclass(frozen=True, slots=True)
class CertificateState:
    """The Incus cluster certificate as stored on a host's disk and as served by Incus. Each is "" if missing."""

    stored: str
    served: str


def _expired(certificate: str) -> bool:
    facts = inspect(certificate)
    return facts is not None and facts.not_after <= datetime.now(UTC)


def prevailing(certificates: Iterable[str]) -> str | None:
    """Return the valid certificate that most hosts have. Among equals, that is the one that expires last."""
    counts = Counter(one.strip() for one in certificates if not _expired(one))
    ranks = {one: (count, facts.not_after) for one, count in counts.items() if (facts := inspect(one))}
    return max(ranks, key=ranks.__getitem__, default=None)


def missed_renewal(certificate: str, current: str | None) -> bool:
    """Return whether the certificate is another one for the same key. One for another key may be another cluster's."""
    own, wanted = inspect(certificate), inspect(current or "")
    if own is None or wanted is None:
        return False
    return own.public_key == wanted.public_key and not same(certificate, current or "")


async def replace_expired(cluster: Cluster) -> None:
    """Replace an unusable cluster certificate and the members' certificates, and restart Incus. Instances keep running.

    Both kinds expire on the same day, and Incus does not come up before both are valid.
    """
    seen = await _read_states(cluster)
    if any(_expired(one.stored) or _expired(one.served) for one in seen.values()):
        behind = await _install_valid_pair(cluster, seen)
    else:
        behind = await _repeat_renewal(cluster, seen)
    renewed = await member_certificates.install_renewed(cluster)
    await together(*(_restart(cluster.hosts[name]) for name in (cluster.hosts if renewed else behind)))
    if renewed:
        await member_certificates.finish(cluster)


async def _read_states(cluster: Cluster) -> dict[str, CertificateState]:
    async def look(node: Node, host: Host) -> CertificateState:
        argv = ["sh", "-c", _SERVED, "sh", endpoint(node.loopback, cluster.topology.incus.port)]
        stored, served = await asyncio.gather(host.read(CERTIFICATE), host.query(argv, ok=None))
        return CertificateState(stored or "", served.stdout)

    return await cluster.each(look)


async def _repeat_renewal(cluster: Cluster, seen: dict[str, CertificateState]) -> list[str]:
    """Store the prevailing certificate on the members that have missed it, and return them."""
    current = prevailing(one.stored for one in seen.values())
    behind = [
        name for name, one in seen.items() if missed_renewal(one.stored, current) or missed_renewal(one.served, current)
    ]
    await together(*(cluster.hosts[name].put({CERTIFICATE: text(f"{current}\n")}) for name in behind))
    return behind


async def _install_valid_pair(cluster: Cluster, seen: dict[str, CertificateState]) -> list[str]:
    """Store a valid cluster certificate on all hosts. Return the hosts that do not serve it yet."""
    pair = await _valid_pair(cluster, seen)
    files = {KEY: text(pair.key, mode=0o600, secret=True), CERTIFICATE: text(pair.certificate)}
    await together(*(cluster.hosts[name].put(files) for name, one in seen.items() if one.stored))
    cluster.note(
        "the Incus cluster certificate had expired and was replaced; run `meshctl access` again to update the clients"
    )
    return [name for name, one in seen.items() if one.stored and not same(one.served, pair.certificate)]


async def _valid_pair(cluster: Cluster, seen: dict[str, CertificateState]) -> Leaf:
    """Return the certificate and private key that will replace the expired Incus cluster certificate.

    If any host already stores a valid certificate, that certificate and its key are reused. The operator may have
    installed them, or an interrupted meshctl run may have written them to only some hosts. Otherwise, a new self-signed
    certificate is created.

    meshctl writes the key before the certificate, so an interrupted run never leaves a new certificate without its key.
    """
    for name, one in seen.items():
        if inspect(one.stored) and not _expired(one.stored) and (key := await cluster.hosts[name].read(KEY)):
            return Leaf(one.stored, key)
    leaf, floating = self_signed(cluster.topology.cluster), cluster.topology.floating
    return with_names(leaf, floating.all_names) if floating else leaf


async def _restart(host: Host) -> None:
    """Kill Incus and start it again. A normal stop would take minutes, because Incus cannot reach its database."""
    reason = "Incus reads its certificates only at startup"
    await host.run(["systemctl", "kill", "--kill-whom=main", "--signal=KILL", "incus.service"], reason=reason, ok=None)
    await daemon.restart(host, reason=reason, seconds=_START)
