"""Decide in which order instances stop when their hosts are powered off, and which of them start again."""

from collections.abc import Collection, Iterable
from itertools import groupby

from .inventory import Instance

TENANT_BATCHES = 3
"""The number of batches in which a tenant's instances stop at most. Each can take a whole shutdown timeout."""


def sequences(instances: Collection[Instance]) -> list[list[list[Instance]]]:
    """Return the batches of the owner and those of each tenant. No sequence waits for another one."""
    found = []
    for tenant in sorted({one.tenant for one in instances}):
        own = batches(one for one in instances if one.tenant == tenant)
        if tenant and len(own) > TENANT_BATCHES:
            last = [one for batch in own[TENANT_BATCHES - 1 :] for one in batch]
            own = [*own[: TENANT_BATCHES - 1], last]
        found.append(own)
    return found


def batches(instances: Iterable[Instance]) -> list[list[Instance]]:
    """Return the instances in groups that stop at the same time, in stop order.

    As in Incus, the highest `boot.stop.priority` stops first. Among equals, the instance that starts last stops first.
    """
    return [list(group) for _, group in groupby(sorted(instances, key=_rank), key=_rank)]


def _rank(one: Instance) -> tuple[int, int]:
    return -one.number("boot.stop.priority"), one.number("boot.autostart.priority")


def action(one: Instance) -> str:
    """Return how the instance is stopped: stop, force-stop or stateful-stop."""
    return one.config.get("boot.host_shutdown_action") or "stop"


def afterwards(one: Instance) -> str:
    """Describe what happens to a running instance when its host boots again."""
    if one.ephemeral:
        return "it is ephemeral, so Incus deletes it"
    return "it starts again with its host" if one.autostarts else "it stays stopped because it has boot.autostart=false"
