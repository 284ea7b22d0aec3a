"""The graph of steps: a networkx DAG whose edges say what must have succeeded before. A bootstrap's: roles x hosts."""

from collections.abc import Iterable, Mapping, Sequence

import networkx as nx

from meshctl.contract.role import Role, Rollout, Scope
from meshctl.engine.discovery import all_needs, needs
from meshctl.engine.events import Step
from meshctl.engine.limits import EVERYTHING, Limits
from meshctl.engine.steps import apply, prepare, verify
from meshctl.errors import MeshctlError
from meshctl.topology import Node, Topology


class PlanError(MeshctlError):
    """The roles' needs can't be satisfied: a cycle, or a role that isn't there."""


class Plan:
    """Every step of a run in an order that works; steps are found by id."""

    def __init__(self, steps: Iterable[Step]) -> None:
        self.steps = {step.id: step for step in steps}
        self.graph: nx.DiGraph[str] = nx.DiGraph()
        self._ancestors: dict[str, frozenset[str]] = {}
        self.graph.add_nodes_from(self.steps)
        self.graph.add_edges_from((need, step.id) for step in self.steps.values() for need in step.needs)
        if not nx.is_directed_acyclic_graph(self.graph):
            cycle = " → ".join(edge[0] for edge in nx.find_cycle(self.graph))
            raise PlanError(f"the roles' needs form a cycle: {cycle}")

    def order(self) -> list[Step]:
        """The steps, each after all it needs; the same every time."""
        return [self.steps[step_id] for step_id in nx.lexicographical_topological_sort(self.graph)]

    def ancestors(self, step_id: str) -> frozenset[str]:
        """All steps that must have succeeded before this one."""
        if step_id not in self._ancestors:
            self._ancestors[step_id] = frozenset(nx.ancestors(self.graph, step_id))
        return self._ancestors[step_id]


def stacked(needs: Mapping[str, Iterable[str]]) -> dict[str, frozenset[str]]:
    """These names, each after all it needs, with everything that it needs directly or not."""
    graph: nx.DiGraph[str] = nx.DiGraph()
    graph.add_nodes_from(sorted(needs))
    graph.add_edges_from((need, name) for name in sorted(needs) for need in sorted(needs[name]))
    return {name: frozenset(nx.ancestors(graph, name)) for names in nx.topological_generations(graph) for name in names}


def bootstrap_plan(topology: Topology, roles: Sequence[Role], limits: Limits = EVERYTHING) -> Plan:
    """Prepare, apply and verify of every role, or of those within the limits and the gates that these rely on.

    A role beyond the limits that a chosen one needs has its gate looked at before anything is changed; what needs none
    of the chosen ones is left out. Raises UsageError for limits that nothing has the name of.
    """
    _check_needs(roles)
    by_name = {role.name: role for role in roles}
    limits.check(topology, by_name)
    chosen = limits.roles or frozenset(by_name)
    needed = {name: all_needs(name, by_name) for name in by_name}
    wanted = chosen.union(*(needed[name] for name in chosen))
    steps: list[Step] = []
    for role in (role for role in roles if role.name in wanted):
        if role.name in chosen:
            # Gates that are only looked at don't wait for each other, so each of them has to be named.
            steps += _role_steps(role, topology, limits, _gates(needs(role) | (needed[role.name] - chosen)))
        else:
            steps.append(verify(role, _gates(needed[role.name] & chosen)))
    return Plan(steps)


def verify_plan(roles: Sequence[Role]) -> Plan:
    """Every role's gate and nothing else, all at the same time: an unhealthy layer mustn't hide what others say."""
    return Plan(verify(role) for role in roles)


def _check_needs(roles: Sequence[Role]) -> None:
    names = {role.name for role in roles}
    for role in roles:
        if missing := needs(role) - names:
            raise PlanError(f"role {role.name} needs {', '.join(sorted(missing))}, which is not there")


def _gates(needs: Iterable[str]) -> tuple[str, ...]:
    return tuple(f"{need}.verify" for need in sorted(needs))


def _role_steps(role: Role, topology: Topology, limits: Limits, before: tuple[str, ...]) -> list[Step]:
    nodes = _nodes(role, topology, limits)
    steps = []
    if type(role).prepare is not Role.prepare and (nodes or type(role).apply is Role.apply):
        steps.append(prepare(role, before))
        before = (steps[-1].id,)
    applies = _applies(role, nodes, topology.nodes[0], before)
    gate = verify(role, tuple(step.id for step in applies) or before)
    return [*steps, *applies, gate]


def _nodes(role: Role, topology: Topology, limits: Limits) -> list[Node]:
    """Where a role is applied. What the cluster shares is changed through the first host, so only if that may be."""
    if type(role).apply is Role.apply:
        return []
    nodes = topology.nodes[:1] if role.scope is Scope.CLUSTER else topology.nodes
    return [node for node in nodes if limits.has_node(node.name)]


def _applies(role: Role, nodes: Sequence[Node], leader: Node, before: tuple[str, ...]) -> list[Step]:
    steps: list[Step] = []
    for node in nodes:
        needs = before
        if steps and role.rollout is Rollout.LEADER_FIRST and nodes[0] == leader:
            needs = (steps[0].id,)  # a leader beyond the limits is in place, or the others say what they miss
        elif steps and role.rollout is Rollout.ONE_BY_ONE:
            needs = (steps[-1].id,)
        steps.append(apply(role, node, needs))
    return steps
