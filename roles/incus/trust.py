"""Manage remote access to Incus through trusted certificates and trust tokens.

A token is stored only on the member that issued it, and is lost when that member's daemon restarts. If a client
presents the token to a different member, the lookup may fail (seen in Incus 6.0.4). meshctl therefore puts the issuing
member first in the token's list of addresses. If there is a floating address, its holder issues the token, and that
address comes first.
"""

import asyncio
import base64
import json
from collections.abc import Sequence
from dataclasses import replace
from hashlib import sha256

from meshctl.contract.advice import bootstrap_first
from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import answer_or_error
from meshctl.contract.membership import FAILURE_DETECTION
from meshctl.contract.trust import Client, Trust
from meshctl.errors import HostError, ParseError, RefusedError, UsageError
from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.services.floating import holders
from meshctl.services.incus.vulnerabilities import exposes_hosts, tenant_advice
from meshctl.topology import Topology

from . import parse
from .entrance import entrance
from .parse import Token

CERTIFICATES = "/1.0/certificates"
OPERATIONS = "/1.0/operations"


async def list_clients(cluster: Cluster) -> list[Client]:
    """Return the trusted clients and the clients with a pending token."""
    trusted, tokens = await asyncio.gather(_trusted(await _member(cluster)), _tokens(cluster))
    return [*trusted, *(one.client for _, one in tokens)]


async def invite(client: Client, cluster: Cluster) -> str:
    """Create a trust token with the addresses of all members, and revoke any earlier token for the same name."""
    host = await _member(cluster)
    if holding := await holders(cluster):
        host = cluster.hosts[holding[0]]
    await _check(client, host, cluster)
    addresses = (await entrance(cluster)).addresses
    if not addresses:
        raise UsageError(
            "Incus listens only in the mesh, which clients cannot reach", advice=_api_advice(cluster.topology)
        )
    await _revoke_tokens(client.name, cluster)
    only = [] if client.projects is None else ["--restricted", "--projects", ",".join(client.projects)]
    argv = ["incus", "config", "trust", "add", "-q", *only, client.name]
    result = await host.run(argv, reason=f"{client.name} needs access to the cluster")
    try:
        return with_addresses(result.stdout, addresses, floating=bool(holding))
    except (ValueError, LookupError) as error:
        raise ParseError(host.name, argv, "a token", "something else") from error


def _api_advice(topology: Topology) -> str:
    """Return advice on how to make the API reachable from outside the mesh."""
    if topology.incus.api == "mesh":
        return f"Remove `api: mesh` from {topology.source}, and run bootstrap."
    return bootstrap_first("Run bootstrap. If the hosts are behind NAT, set `incus.api: all` first.")


async def admit(client: Client, certificate: bytes, cluster: Cluster) -> Client:
    """Trust a client certificate, unless it is already trusted with the same name and projects."""
    host, admitted = await _member(cluster), replace(client, fingerprint=sha256(certificate).hexdigest())
    if admitted in await _trusted(host):
        return admitted
    await _check(admitted, host, cluster)
    body = {
        "name": client.name,
        "type": "client",
        "restricted": client.projects is not None,
        "projects": list(client.projects or ()),
        "certificate": base64.b64encode(certificate).decode(),
    }
    await incusapi.change(host, "POST", CERTIFICATES, body, reason=f"{client.name} needs access to the cluster")
    return admitted


async def revoke(name: str, cluster: Cluster) -> list[Client]:
    """Remove all certificates and tokens with the given client name."""
    if name in cluster.topology.incus.certificates:
        advice = f"Set `projects: []` for {name} in incus.certificates, and run bootstrap."
        raise UsageError(f"{name} is in the topology, so the next bootstrap would restore its access", advice=advice)
    host = await _member(cluster)
    trusted = await _trusted(host)
    found = [one for one in trusted if one.name == name]
    for one in found:
        path = f"{CERTIFICATES}/{one.fingerprint}"
        await incusapi.change(host, "DELETE", path, None, reason=f"revoking the access of {name}")
    found += await _revoke_tokens(name, cluster)
    if not found:
        known = ", ".join(dict.fromkeys(one.name for one in trusted)) or "none"
        raise UsageError(f"no client is called {name}", advice=f"Trusted clients: {known}.")
    return found


async def _member(cluster: Cluster) -> Host:
    """Wait until a host can read the global database, and return it. Replacing a failed leader takes about 30 s."""
    found: list[Host] = []

    async def unavailable() -> str:
        hosts = list(cluster.hosts.values())
        answers = await asyncio.gather(
            *(answer_or_error(incusapi.read(host, incusapi.MEMBERS, incusapi.members)) for host in hosts)
        )
        found[:] = [host for host, one in zip(hosts, answers, strict=True) if not isinstance(one, HostError)]
        return "" if found else "; ".join(str(one) for one in answers)

    await next(iter(cluster.hosts.values())).until("Incus' database", unavailable, timeout=FAILURE_DETECTION, every=1)
    return found[0]


async def _check(client: Client, host: Host, cluster: Cluster) -> None:
    """Raise UsageError if Incus would reject the client, and RefusedError if it cannot restrict the client."""
    trusted, projects, server = await asyncio.gather(
        _trusted(host), incusapi.read(host, "/1.0/projects", parse.names), incusapi.read(host, "/1.0", parse.server)
    )
    if unknown := sorted(set(client.projects or ()) - {*projects, "default"}):
        raise UsageError(f"there is no project {unknown[0]}", advice=f"Projects: {', '.join(('default', *projects))}.")
    for one in trusted:
        if one.name == client.name or one.fingerprint == client.fingerprint:
            advice = f"To replace the certificate, use --revoke {one.name} first. Otherwise choose a different --name."
            raise UsageError(f"{one.name} already has access with certificate {one.fingerprint[:12]}", advice=advice)
    if client.projects and exposes_hosts(cluster.topology, server.version):
        what = f"Incus {server.version} would let {client.name} become root on a host, despite --project"
        raise RefusedError(host.name, what, advice=tenant_advice(cluster.topology))


async def _trusted(host: Host) -> list[Client]:
    return await incusapi.read(host, f"{CERTIFICATES}?recursion=1", parse.clients)


async def _tokens(cluster: Cluster) -> list[tuple[Host, Token]]:
    """Return the unused tokens, each with the host that issued it."""
    hosts = cluster.hosts.values()
    found = await asyncio.gather(*(answer_or_error(_own_tokens(host)) for host in hosts))
    return [
        (host, one) for host, some in zip(hosts, found, strict=True) if not isinstance(some, HostError) for one in some
    ]


async def _own_tokens(host: Host) -> list[Token]:
    found = await incusapi.read(host, f"{OPERATIONS}?recursion=1", parse.tokens)
    return [one for one in found if one.member == host.name]


async def _revoke_tokens(name: str, cluster: Cluster) -> list[Client]:
    found = [(host, one) for host, one in await _tokens(cluster) if one.client.name == name]
    for host, one in found:
        await incusapi.change(
            host, "DELETE", f"{OPERATIONS}/{one.operation}", None, reason=f"revoking an earlier token of {name}"
        )
    return [one.client for _, one in found]


def with_addresses(token: str, addresses: Sequence[str], *, floating: bool = False) -> str:
    """Return the token with its addresses replaced, listing the member that issued it first.

    With `floating`, the first address leads to that member and stays first.
    """
    content = json.loads(base64.b64decode(token))
    own = [one for one in addresses if one in content["addresses"]]
    content["addresses"] = list(dict.fromkeys([*(addresses[:1] if floating else ()), *own, *addresses]))
    return base64.b64encode(json.dumps(content).encode()).decode()


TRUST = Trust(entrance=entrance, listed=list_clients, invite=invite, admit=admit, revoke=revoke)
