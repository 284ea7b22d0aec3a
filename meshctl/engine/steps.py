"""Functions that create steps and arrange them in sequence."""

from collections.abc import Awaitable, Callable, Iterable, Sequence
from dataclasses import replace
from math import inf

from meshctl.agent import reserved
from meshctl.contract.ability import OnHost
from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem, Role
from meshctl.engine.events import Do, Kind, Patience, Step
from meshctl.topology import Node

UNCHANGED_GATE_TIMEOUT = 10.0
"""The timeout in seconds for the health check of a role that this run does not change.

The timeout is short because an existing fault rarely disappears by waiting.
"""


def in_turn(*groups: Step | Iterable[Step]) -> list[Step]:
    """Chain groups of steps, so that each group starts when the whole previous group has succeeded.

    The steps within a group run concurrently, unless they declare their own dependencies.
    """
    found: list[Step] = []
    before: tuple[str, ...] = ()
    for group in groups:
        steps = [group] if isinstance(group, Step) else list(group)
        found += [step if step.needs else replace(step, needs=before) for step in steps]
        before = tuple(step.id for step in steps) or before
    return found


def host_step(node: Node, name: str, work: OnHost, *, shown: str = "") -> Step:
    """Create a step that changes one host, with an ID such as `reboot@node1`. `shown` overrides the display name."""
    return Step(f"{name}@{node.name}", shown or name, Kind.APPLY, node.name, do=_bind_node(node, work))


def role_step(role: str, ability: str, node: Node, work: OnHost, needs: Iterable[str] = ()) -> Step:
    """Create a step in which the named role acts on one host, with an ID such as `incus.drain@node1`.

    `ability` is the name of the action. The step starts after the roles in `needs` have completed the same action. The
    step's display name combines the action and the role, as in "drain incus" or "remove from ovn".
    """
    own = ability.replace(" ", "-")
    before = tuple(f"{other}.{own}@{node.name}" for other in needs)
    return replace(host_step(node, f"{role}.{own}", work, shown=f"{ability} {role}"), needs=before)


def with_healing(step: Step, *instances: str) -> Step:
    """Declare that a step disturbs no daemon, so that healing and alerts go on, except for the named instances."""
    return replace(step, reserves=tuple(map(reserved.instance, instances)))


def for_cluster(work: Callable[[Cluster], Awaitable[None]]) -> OnHost:
    """Adapt a function that takes only the cluster to the `OnHost` signature."""
    return lambda _node, _host, cluster: work(cluster)


def for_node(work: Callable[[Node, Cluster], Awaitable[None]]) -> OnHost:
    """Adapt a function that takes a node and the cluster, but does not contact the node, to the `OnHost` signature."""
    return lambda node, _host, cluster: work(node, cluster)


def gate(
    name: str, look: Callable[[Cluster], Awaitable[Sequence[Problem]]], patience: Patience, node: Node | None = None
) -> Step:
    """Create a step that repeats a check until it passes, with an ID such as `healthy@node1` or `healthy.verify`."""
    id_ = f"{name}@{node.name}" if node else f"{name}.verify"
    return Step(id_, name, Kind.VERIFY, node.name if node else None, do=look, patience=patience)


def prepare(role: Role, needs: tuple[str, ...] = ()) -> Step:
    """Create the step in which a role inspects all hosts before its first change."""
    return Step(f"{role.name}.prepare", role.name, Kind.PREPARE, None, needs, role.prepare)


def apply(role: Role, node: Node, needs: tuple[str, ...] = ()) -> Step:
    """Create the step that applies a role to one host."""
    step = Step(f"{role.name}@{node.name}", role.name, Kind.APPLY, node.name, needs, _bind_node(node, role.apply))
    return step if role.disturbs_host else with_healing(step)


def verify(role: Role, needs: tuple[str, ...] = ()) -> Step:
    """Create the step that runs a role's health check."""
    # The short timeout is for roles that a limited run only depends on. A role without `apply`, such as preflight,
    # keeps its full timeout, because it waits for outside events.
    timeouts = role.topology.timeouts
    unchanged = inf if type(role).apply is Role.apply else timeouts.stretched(UNCHANGED_GATE_TIMEOUT)
    patience = Patience(lambda: timeouts.of_gate(role.gate_timeout()), unchanged, role.poll, role.awaits)
    return Step(f"{role.name}.verify", role.name, Kind.VERIFY, None, needs, role.verify, patience)


def with_id_suffix(step: Step, text: str) -> Step:
    """Return a copy of a step with a suffix on its ID, as in `ovn.verify after node1`.

    IDs must be unique, so a step needs a suffix to appear more than once in a plan.
    """
    return replace(step, id=f"{step.id}{text}")


def _bind_node(node: Node, work: OnHost) -> Do:
    return lambda cluster: work(node, cluster.host(node), cluster)
