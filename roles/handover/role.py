"""The role that stores the topology, SSH host keys and encrypted CA in Ceph's config-key store."""

import asyncio
import errno
from dataclasses import replace
from typing import ClassVar

from meshctl.contract.advice import bootstrap_first
from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem, Role, Scope
from meshctl.host.base import Host
from meshctl.pki.ca import operators_ca
from meshctl.services.ceph import HANDOVER, HANDOVER_KEY, keep, keep_copy, survey, topology_history
from meshctl.services.tls import HTTPS_TRUSTED
from meshctl.topology import Node

from .bundle import Bundle, bundle, local_bundle, merge_bundles, with_author


class HandoverRole(Role):
    """A role that copies the operator's local files into the cluster, so that another operator can take over."""

    name: ClassVar[str] = "handover"
    summary: ClassVar[str] = "stores the topology and the SSH host keys in the cluster for another operator"
    needs: ClassVar[frozenset[str]] = frozenset({"ceph_mon", "pki"})
    scope: ClassVar[Scope] = Scope.CLUSTER
    disturbs_host: ClassVar[bool] = False

    async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
        """Update the cluster's copy of the topology, SSH host keys and CA if it differs from the operator's files.

        The update is atomic. If only the topology differs, the update is not counted as a change in the run's summary,
        because the roles that apply the new topology already report their changes.
        """
        stored, trusted = await asyncio.gather(read_bundle(host), host.read(HTTPS_TRUSTED))
        local = local_bundle(self.topology, cluster.state)
        wanted = merge_bundles(stored, local, trusted or "")
        if stored and wanted.content == stored.content:
            return
        if stored and stored.topology != wanted.topology:
            cluster.note(f"this topology replaces the one that {stored.by} stored in the cluster at {stored.at}")
            await topology_history.remember(host, stored.topology)
            if replace(stored.content, topology=wanted.topology) == wanted.content:
                cluster.pending()
                await keep_copy(host, HANDOVER_KEY, with_author(wanted).encode())
                return
        if not wanted.authorities and operators_ca(cluster.state):
            cluster.note(
                f"the key of your own CA is not encrypted, so it is stored only in {cluster.state.path} and not in the "
                "cluster. Back up that directory, or set secrets.age_recipients in the topology"
            )
        reason = f"the cluster's copy of the topology and keys is {'outdated' if stored else 'missing'}"
        await keep(host, HANDOVER_KEY, with_author(wanted).encode(), reason=reason)

    async def verify(self, cluster: Cluster) -> list[Problem]:
        """Check that the cluster stores a readable copy of the topology."""
        kept = await read_bundle(cluster.leader)
        if kept and kept.topology:
            return []
        what, command = "the cluster has no stored copy of the topology", f"ceph config-key get {HANDOVER_KEY}"
        advice = bootstrap_first("Run bootstrap to store a copy, so that another operator can take over.")
        return [Problem(cluster.leader.name, what, "a topology", "nothing", command, advice)]


async def store_ca(cluster: Cluster) -> None:
    """Update only the CA in the cluster's copy, because the operator's topology may have edits that are not applied."""
    host = cluster.leader
    stored, trusted = await asyncio.gather(read_bundle(host), host.read(HTTPS_TRUSTED))
    if stored is None:
        return
    authorities = merge_bundles(stored, local_bundle(cluster.topology, cluster.state), trusted or "").authorities
    if authorities != stored.authorities:
        content = replace(stored, authorities=authorities).encode()
        await keep(host, HANDOVER_KEY, content, reason="the cluster's copy of the CA is outdated")


async def read_bundle(host: Host) -> Bundle | None:
    """Read the cluster's copy of the topology, SSH host keys and CA, or return None if no copy is stored.

    Raises ParseError if the copy is invalid.
    """
    (answer,) = await survey(host, HANDOVER, ok=(0, -errno.ENOENT))
    return answer.read(bundle) if answer.status == 0 else None
