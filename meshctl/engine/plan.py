"""The dependency graph of a run's steps, as a networkx DAG. A bootstrap has steps for each role and host."""

import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import replace

import networkx as nx

from meshctl.contract.role import Role, Rollout, Scope
from meshctl.engine.discovery import all_needs, needs
from meshctl.engine.events import Step
from meshctl.engine.limits import EVERYTHING, Limits
from meshctl.engine.steps import apply, in_turn, prepare, verify
from meshctl.errors import MeshctlError
from meshctl.topology import Node, Topology


class PlanError(MeshctlError):
    """The dependencies between roles contain a cycle or name a role that does not exist."""


class Plan:
    """The steps of a run, keyed by ID, and their dependency graph."""

    def __init__(self, steps: Iterable[Step]) -> None:
        self.steps = {step.id: step for step in steps}
        self.graph: nx.DiGraph[str] = nx.DiGraph()
        self._ancestors: dict[str, frozenset[str]] = {}
        self.graph.add_nodes_from(self.steps)
        self.graph.add_edges_from((need, step.id) for step in self.steps.values() for need in step.needs)
        if not nx.is_directed_acyclic_graph(self.graph):
            cycle = " → ".join(edge[0] for edge in nx.find_cycle(self.graph))
            raise PlanError(f"the roles' dependencies form a cycle: {cycle}")

    def order(self) -> list[Step]:
        """Return the steps in a deterministic order in which each step follows its dependencies."""
        return [self.steps[step_id] for step_id in nx.lexicographical_topological_sort(self.graph)]

    def ancestors(self, step_id: str) -> frozenset[str]:
        """Return the IDs of all steps that must succeed before the given step."""
        if step_id not in self._ancestors:
            self._ancestors[step_id] = frozenset(nx.ancestors(self.graph, step_id))
        return self._ancestors[step_id]

    def with_dependants(self, role: str) -> frozenset[str]:
        """Return the name of a role, and the names of all roles that depend on it directly or indirectly."""
        own = (step.id for step in self.steps.values() if step.role == role)
        later = (one for step_id in own for one in nx.descendants(self.graph, step_id))
        return frozenset({role, *(self.steps[one].role for one in later)})

    def without(self, roles: Collection[str]) -> "Plan":
        """Return the plan without the steps of these roles. The remaining steps keep their order."""
        needs: dict[str, tuple[str, ...]] = {}
        omitted = {step_id for step_id in self.steps if re.split("[.@]", step_id)[0] in roles}
        if not omitted:
            return self
        for step_id in nx.topological_sort(self.graph):
            inherited = (needs[need] if need in omitted else (need,) for need in self.steps[step_id].needs)
            needs[step_id] = tuple(dict.fromkeys(need for group in inherited for need in group))
        return Plan(replace(step, needs=needs[step.id]) for step in self.steps.values() if step.id not in omitted)


def transitive_needs(needs: Mapping[str, Iterable[str]]) -> dict[str, frozenset[str]]:
    """Map each name to its direct and indirect dependencies, with the names in dependency order."""
    graph: nx.DiGraph[str] = nx.DiGraph()
    graph.add_nodes_from(sorted(needs))
    graph.add_edges_from((need, name) for name in sorted(needs) for need in sorted(needs[name]))
    return {name: frozenset(nx.ancestors(graph, name)) for names in nx.topological_generations(graph) for name in names}


def bootstrap_plan(topology: Topology, roles: Sequence[Role], limits: Limits = EVERYTHING) -> Plan:
    """Build the plan that prepares, applies and verifies the roles that `limits` selects.

    If a selected role depends on an unselected role, the health check of the unselected role runs first. All other
    roles are omitted. Raises UsageError if `limits` contains an unknown name.
    """
    _check_needs(roles)
    by_name = {role.name: role for role in roles}
    limits.check(topology, by_name)
    chosen = limits.roles or frozenset(by_name)
    needed = {name: all_needs(name, by_name) for name in by_name}
    if not limits.workloads:
        chosen = frozenset(name for name in chosen if not any(by_name[one].workload for one in {name, *needed[name]}))
    wanted = chosen.union(*(needed[name] for name in chosen))
    steps: list[Step] = []
    for role in (role for role in roles if role.name in wanted):
        if role.name in chosen:
            # The gates of unselected roles do not wait for each other, so each must be listed as a dependency.
            steps += _role_steps(role, topology, limits, _gates(needs(role) | (needed[role.name] - chosen)))
        else:
            steps.append(verify(role, _gates(needed[role.name] & chosen)))
    return Plan(steps)


def workload_plan(roles: Sequence[Role], node: Node) -> Plan:
    """Build a plan for the owner's instances alone. It omits the lower gates, which fail while a host is away."""
    own = (role for role in roles if role.workload)
    return Plan(step for role in own for step in in_turn(prepare(role), apply(role, node), verify(role)))


def verify_plan(roles: Sequence[Role]) -> Plan:
    """Build a plan that runs all health checks concurrently, so that one failure does not hide other problems."""
    return Plan(verify(role) for role in roles if role.is_in_topology())


def _check_needs(roles: Sequence[Role]) -> None:
    names = {role.name for role in roles}
    for role in roles:
        if missing := needs(role) - names:
            raise PlanError(f"role {role.name} needs {', '.join(sorted(missing))}, which does not exist")


def _gates(needs: Iterable[str]) -> tuple[str, ...]:
    return tuple(f"{need}.verify" for need in sorted(needs))


def _role_steps(role: Role, topology: Topology, limits: Limits, before: tuple[str, ...]) -> list[Step]:
    nodes = _nodes(role, topology, limits)
    role.selected_nodes = frozenset(node.name for node in nodes)
    steps = []
    if type(role).prepare is not Role.prepare and (nodes or type(role).apply is Role.apply):
        steps.append(prepare(role, before))
        before = (steps[-1].id,)
    applies = _apply_steps(role, nodes, topology.nodes[0], before)
    gate = verify(role, tuple(step.id for step in applies) or before)
    return [*steps, *applies, gate]


def _nodes(role: Role, topology: Topology, limits: Limits) -> list[Node]:
    """Return the nodes to which a role is applied. A cluster-wide role runs only if the first node is selected."""
    if type(role).apply is Role.apply:
        return []
    nodes = topology.nodes[:1] if role.scope is Scope.CLUSTER else topology.nodes
    return [node for node in nodes if limits.has_node(node.name)]


def _apply_steps(role: Role, nodes: Sequence[Node], leader: Node, before: tuple[str, ...]) -> list[Step]:
    steps: list[Step] = []
    for node in nodes:
        needs = before
        if steps and role.rollout is Rollout.LEADER_FIRST and nodes[0] == leader:
            # A leader outside the limits is assumed to be set up. If it is not, the other nodes report that.
            needs = (steps[0].id,)
        elif steps and role.rollout is Rollout.ONE_BY_ONE:
            needs = (steps[-1].id,)
        steps.append(apply(role, node, needs))
    return steps
