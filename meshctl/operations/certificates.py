"""The `certs renew` command, which replaces certificates or the CA one host at a time, without downtime."""

from collections.abc import Sequence

from meshctl.contract.certificates import Certificates
from meshctl.engine.abilities import providers
from meshctl.engine.discovery import roles_of
from meshctl.engine.events import Step
from meshctl.engine.steps import apply, for_cluster, host_step, in_turn, prepare, verify, with_id_suffix
from meshctl.roles.handover import role as handover
from meshctl.roles.timers import role as timers
from meshctl.services.incus.storagepools import endpoint_ca
from meshctl.topology import Node, Topology


def renewal_steps(topology: Topology, nodes: Sequence[Node]) -> list[Step]:
    """Return the steps that renew the certificates one host at a time.

    The OVN servers use these certificates, so the health of OVN is checked before and after each host. Incus keeps its
    own copy of a certificate, which is updated last.
    """
    roles = {role.name: role for role in roles_of(topology)}
    pki = issuer(topology)
    serves, copies = roles[pki.served_by], roles[pki.copied_by]
    new, clear = pki.renewal(topology), pki.clear(topology)
    return in_turn(
        verify(serves),
        [host_step(topology.nodes[0], "expired", for_cluster(pki.repair), shown="replace expired")]
        if pki.repair
        else [],
        prepare(new),
        *(step for node in nodes for step in (apply(new, node), with_id_suffix(verify(serves), f" after {node.name}"))),
        apply(copies, topology.nodes[0]),
        verify(copies),
        prepare(clear),
        *(apply(clear, node) for node in topology.nodes),
        _bucket_pool_steps(topology, "pools"),
        verify(clear),
    )


def replace_ca_steps(topology: Topology) -> list[Step]:
    """Return the steps that replace both CAs: trust the new CAs, issue new certificates, then trust only the new CAs.

    The copies of the operator's own CA, which other operators and the scheduled backups use, are replaced last.
    """
    roles = {role.name: role for role in roles_of(topology)}
    pki = issuer(topology)
    serves, copies = roles[pki.served_by], roles[pki.copied_by]
    trust, cross, clear = (role(topology) for role in (pki.trust, pki.cross, pki.clear))
    first = topology.nodes[0]
    return in_turn(
        verify(serves),
        prepare(trust),
        *(apply(trust, node) for node in topology.nodes),
        _bucket_pool_steps(topology, "pools-both"),
        apply(copies, first),
        with_id_suffix(verify(serves), " with new certificates"),
        verify(copies),
        prepare(cross),
        *(apply(cross, node) for node in topology.nodes),
        prepare(clear),
        *(apply(clear, node) for node in topology.nodes),
        _bucket_pool_steps(topology, "pools"),
        verify(clear),
        host_step(first, "handover", for_cluster(handover.store_ca), shown="store the CA"),
        [host_step(node, "timers", timers.store_ca, shown="copy the CA") for node in topology.nodes],
    )


def _bucket_pool_steps(topology: Topology, name: str) -> list[Step]:
    """Return the step that updates the copy of the trusted CAs in Incus, if a bucket pool needs one."""
    if not endpoint_ca.pools_with_cluster_ca(topology):
        return []
    update = for_cluster(lambda cluster: endpoint_ca.update_copies(cluster.leader, topology))
    return [host_step(topology.nodes[0], name, update, shown="update bucket pools")]


def issuer(topology: Topology) -> Certificates:
    """Return the `Certificates` interface of the role that issues the cluster's certificates."""
    (provider,) = providers(roles_of(topology), Certificates)
    return provider.offers
