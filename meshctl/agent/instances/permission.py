"""Decide whether a program on a host may start one of that host's instances by itself.

Healing does not ask, because it starts instances that have lost their host. It waits only for a reserved instance, and
takes a reserved host if no other has room. A host that returns from its fence does not ask either, because a run of
meshctl may be waiting for that return.
"""

from meshctl.agent.system import System

from . import moving
from .inventory import Instance

_HARMLESS = frozenset({"Backing up instance", "Executing command", "Showing console"})
"""The operations that can last for hours, and during which an instance may start."""


def may_start(system: System, instance: Instance) -> bool:
    """Return whether meshctl, Incus and systemd leave an instance and its host alone at present."""
    if system.host_reserved(instance.member) or system.reserved(instance.project, instance.name):
        return False
    return not _is_shutting_down(system) and not _has_operation(system, instance)


def _is_shutting_down(system: System) -> bool:
    return system.run("systemctl", "is-system-running", check=False).strip() == "stopping"


def _has_operation(system: System, instance: Instance) -> bool:
    operations = moving.concerning(instance, moving.operations(system))
    return any(one["status"] == "Running" and one["description"] not in _HARMLESS for one in operations)
