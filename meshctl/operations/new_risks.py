"""Refuse the risks that a topology adds to a cluster, unless its list `accept` names them.

A risk that the cluster already has is never refused, so that the cluster stays maintainable. `doctor` reports it.
"""

from collections import Counter
from collections.abc import Sequence

from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import answer_or_error, split
from meshctl.errors import HostError, RefusedError
from meshctl.services.apt.incus_series import CLUSTER_CERTIFICATE
from meshctl.services.ceph import topology_history
from meshctl.topology import Topology, TopologyError, loads
from meshctl.topology.present_risks import Risk, present_risks, unaccepted_risks


async def refusals(cluster: Cluster) -> list[RefusedError]:
    """Return an error for each risk that is neither accepted nor part of the running cluster."""
    topology = cluster.topology
    if not unaccepted_risks(topology):
        return []
    applied = await _applied_topologies(cluster)
    if not applied and await _has_members(cluster):
        return []  # Ceph is down, so old risks cannot be told from new ones, and this run may be the repair.
    return [
        RefusedError(cluster.leader.name, risk.evidence, advice=risk.advice(topology.source))
        for risk in added_risks(topology, applied)
    ]


def added_risks(topology: Topology, applied: Sequence[Topology]) -> list[Risk]:
    """Return the unaccepted risks of a topology that none of the applied topologies has.

    Risks are counted for each list, because the position of an entry changes when another one is inserted.
    """
    known: Counter[tuple[str, ...]] = Counter()
    for old in applied:
        known |= Counter(risk.identity for risk in present_risks(old))
    risks = unaccepted_risks(topology)
    added = Counter(risk.identity for risk in risks) - known
    return [risk for risk in risks if risk.identity in added]


async def _applied_topologies(cluster: Cluster) -> list[Topology]:
    """Return the topologies that the cluster stores, or none if Ceph does not answer."""
    answer = await answer_or_error(topology_history.read(cluster.leader))
    if isinstance(answer, HostError):
        return []
    current, earlier = answer
    found = (_loaded(text, cluster.topology) for text in (current, *earlier) if text)
    return [topology for topology in found if topology]


def _loaded(text: str, beside: Topology) -> Topology | None:
    try:
        return loads(text, beside.source)
    except TopologyError:
        return None  # `EditHistory` tells the owner that this version cannot read it.


async def _has_members(cluster: Cluster) -> bool:
    nodes = [node for node in cluster.topology.nodes if node.name in cluster.hosts]
    argv = ["test", "-e", CLUSTER_CERTIFICATE]
    answers = await cluster.each(lambda _node, host: answer_or_error(host.query(argv, ok=(0, 1))), nodes)
    return any(result.ok for result in split(answers)[0].values())
