"""Renew the certificates with which the members of Incus authenticate to each other.

Once they have expired, the database has no quorum, and the API cannot add the new ones to the trust store. They are
therefore added through the patch files that Incus applies to its databases at startup
(https://linuxcontainers.org/incus/docs/main/database/). The renewed certificate stays beside the old one until all
members have restarted, so that an interrupted run can be resumed.
"""

import ssl
from datetime import UTC, datetime, timedelta
from hashlib import sha256

from meshctl.agent import database
from meshctl.contract.cluster import Cluster
from meshctl.host.base import Host
from meshctl.pki.certs import inspect
from meshctl.topology import Node

CERTIFICATE = "/var/lib/incus/server.crt"

_RENEWED = f"{CERTIFICATE}.renewed"
_SOON = timedelta(days=60)

_RENEW = f"""set -e
openssl x509 -in {CERTIFICATE} -key /var/lib/incus/server.key -days 3650 -out {_RENEWED}.draft
mv {_RENEWED}.draft {_RENEWED}"""
_INSTALL = f"""set -e; cd /var/lib/incus/database
cat >patch.draft
cp patch.draft patch.copy && mv patch.copy patch.local.sql && mv patch.draft patch.global.sql
[ ! -e {_RENEWED} ] || {{ cp {_RENEWED} {_RENEWED}.draft && mv {_RENEWED}.draft {CERTIFICATE}; }}"""


async def install_renewed(cluster: Cluster) -> bool:
    """Renew the certificates that expire within 60 days. Return whether all members must restart to trust them."""
    renewed = {name: pem for name, pem in (await cluster.each(_renew)).items() if pem}
    if renewed:
        patch = "".join(_trust(name, pem) for name, pem in renewed.items()).encode()
        reason = f"Incus must trust the renewed certificate of {', '.join(renewed)}"
        await cluster.each(lambda _node, host: host.run(["sh", "-c", _INSTALL], stdin=patch, reason=reason))
    return bool(renewed)


async def finish(cluster: Cluster) -> None:
    """Record that all members have restarted."""
    await cluster.each(lambda _node, host: host.run(["rm", "-f", _RENEWED], reason="the renewal is complete"))


async def _renew(_node: Node, host: Host) -> str | None:
    if pending := await host.read(_RENEWED):
        return pending
    facts = inspect(await host.read(CERTIFICATE) or "")
    if facts is None or facts.not_after - datetime.now(UTC) > _SOON:
        return None
    await host.run(["sh", "-c", _RENEW], reason=f"the member's certificate is valid until {facts.not_after:%Y-%m-%d}")
    return await host.read(_RENEWED)


def _trust(name: str, pem: str) -> str:
    return database.trust_member(name, sha256(ssl.PEM_cert_to_DER_cert(pem)).hexdigest(), pem)
