# ruff: noqa: PLC0415  (networkx takes 0.15 s to import, before a run can reach any host)
"""Compute which hosts stay connected when hosts or cables fail."""

from collections.abc import Collection
from itertools import combinations
from typing import TYPE_CHECKING

from meshctl.topology.model import Topology

if TYPE_CHECKING:
    import networkx as nx


def parts(
    topology: Topology, *, without_nodes: Collection[str] = (), without_cables: Collection[int] = ()
) -> list[set[str]]:
    """Return the groups of hosts that stay connected without the given hosts and cables, largest group first."""
    if not without_nodes and not without_cables and _is_full_mesh(topology):
        return [{node.name for node in topology.nodes}]
    import networkx as nx

    graph = _graph(topology, without_nodes, without_cables)
    return sorted(nx.connected_components(graph), key=lambda part: (-len(part), min(part)))


def switch_failure(topology: Topology, *, down: Collection[str] = (), dead: Collection[int] = ()) -> str:
    """Describe the effect of losing the shared switch while the given hosts and cables are out, or return ""."""
    shared = {i for i, cable in enumerate(topology.cables) if cable.shared}
    groups = parts(topology, without_nodes=down, without_cables={*shared, *dead}) if shared else []
    if len(groups) <= 1:
        return ""
    voters = {node.name for node in topology.voters}
    if majority := next((group for group in groups if 2 * len(group & voters) > len(voters)), None):
        return f"the cluster loses {', '.join(sorted(set().union(*groups) - majority))}"
    return "the hosts cannot reach each other, and storage stops until the switch is back"


def unreachable_pairs(
    topology: Topology,
    closed: Collection[str],
    *,
    without_nodes: Collection[str] = (),
    without_cables: Collection[int] = (),
) -> list[tuple[str, str]]:
    """Return the pairs of hosts that cannot reach each other if the hosts in `closed` forward no traffic."""
    import networkx as nx

    graph = _graph(topology, without_nodes, without_cables)
    pairs = []
    for one, other in combinations(sorted(graph), 2):
        usable = graph.subgraph(node for node in graph if node in {one, other} or node not in closed)
        if not nx.has_path(usable, one, other):
            pairs.append((one, other))
    return pairs


def weak_points(topology: Topology) -> tuple[set[str], set[int]]:
    """Return the names of the hosts and the indexes of the cables that are single points of failure.

    The search takes linear time.
    """
    if _is_full_mesh(topology):
        return set(), set()
    import networkx as nx

    graph = _graph(topology, (), ())
    bridges = {frozenset(bridge) for bridge in nx.bridges(graph)}
    cables = {i for i, cable in enumerate(topology.cables) if frozenset((cable.a.node, cable.b.node)) in bridges}
    return set(nx.articulation_points(graph)), cables


def _is_full_mesh(topology: Topology) -> bool:
    """Return whether the topology is a full mesh of at least three hosts, which survives any single failure."""
    nodes = len(topology.nodes)
    pairs = {frozenset((cable.a.node, cable.b.node)) for cable in topology.cables}
    return nodes > 2 and len(pairs) == nodes * (nodes - 1) // 2  # noqa: PLR2004  (two hosts may depend on one cable)


def _graph(topology: Topology, without_nodes: Collection[str], without_cables: Collection[int]) -> "nx.MultiGraph[str]":
    import networkx as nx

    graph: nx.MultiGraph[str] = nx.MultiGraph()
    graph.add_nodes_from(node.name for node in topology.nodes if node.name not in without_nodes)
    graph.add_edges_from(
        (cable.a.node, cable.b.node)
        for i, cable in enumerate(topology.cables)
        if i not in without_cables and not {cable.a.node, cable.b.node} & set(without_nodes)
    )
    return graph
