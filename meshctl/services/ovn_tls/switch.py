"""Switch OVN to a new CA that the `pki` role has installed on all hosts beside the old one.

Incus trusts one CA at a time, so the switch surrounds the restart of Incus. One database server gets its new
certificate before that restart and the others after it, so Incus can always reach a server. The old CA is removed last.
Progress is derived from the hosts, so any later run continues an interrupted switch.
"""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from meshctl.contract.cluster import Cluster
from meshctl.host.base import text
from meshctl.pki.ca import Authority
from meshctl.pki.certs import bundle, contains_ca, issued_by
from meshctl.services.tls import AUTHORITY, CA, CERTIFICATE
from meshctl.topology import Node

from . import files, serving


@asynccontextmanager
async def switching_ca(cluster: Cluster) -> AsyncIterator[bool]:
    """Complete a pending change of the CA. The block must give the first host's certificate and CA to Incus.

    Yields whether a change is pending. In that case, the first host may just have received a new certificate.
    """
    authority, topology = await _new_authority(cluster), cluster.topology
    if authority is None:
        yield False
        return
    await cluster.each(lambda node, host: serving.await_trust(node, host, topology, authority.certificate))
    early = (topology.nodes[0], topology.voters[0])
    for node in topology.nodes:
        if node in early:
            await _switch_host(cluster, node, authority)
    yield True
    for node in topology.nodes:
        if node not in early:
            await _switch_host(cluster, node, authority)
    await cluster.each(lambda _node, host: host.put({CA: text(authority.certificate)}))


async def _new_authority(cluster: Cluster) -> Authority | None:
    """Return the OVN CA if all hosts trust it, and some host also trusts another one."""
    trusted = [bundle(found or "") for found in (await cluster.each(lambda _node, host: host.read(CA))).values()]
    if all(len(cas) <= 1 for cas in trusted):
        return None
    authority = Authority.parse(await cluster.leader.read(AUTHORITY) or "")
    return authority if authority and all(contains_ca(cas, authority.certificate) for cas in trusted) else None


async def _switch_host(cluster: Cluster, node: Node, authority: Authority) -> None:
    """Give the host a certificate from the CA, unless its servers already use one."""
    host, topology = cluster.host(node), cluster.topology
    certificate = await host.read(CERTIFICATE) or ""
    is_issued = issued_by(certificate, authority.certificate)
    # After an interrupted run, the new file may exist while the old certificate is in use.
    if not is_issued or await serving.ports_with_other_certificate(node, host, topology, certificate):
        cas = bundle(await host.read(CA) or "")
        await serving.install(node, host, topology, files.new_certificate(authority, node, cas))
