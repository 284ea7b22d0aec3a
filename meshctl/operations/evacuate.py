"""The `evacuate` and `restore` commands, which drain a host and return it to service."""

from collections.abc import Sequence

from meshctl.contract.role import Role
from meshctl.engine.events import Step
from meshctl.engine.steps import in_turn
from meshctl.operations.gates import health_gate
from meshctl.operations.maintenance import drain_steps, restore_steps, survival_check, watch_step
from meshctl.topology import Node


def evacuation(roles: Sequence[Role], node: Node) -> list[Step]:
    """Return the steps that drain a host, so that it can be powered off."""
    return in_turn(survival_check(roles, node), watch_step(node), drain_steps(roles, node))


def restoration(roles: Sequence[Role], node: Node) -> list[Step]:
    """Return the steps that put an evacuated host back into service."""
    return in_turn(restore_steps(roles, node), health_gate(roles, node))
