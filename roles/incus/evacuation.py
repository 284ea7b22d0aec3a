"""Mark a member as evacuated or restored, even if an earlier attempt was interrupted.

The `instances` role moves, stops and starts the instances. `incus cluster evacuate` and `incus cluster restore`
therefore only change the member's status and stop or start its networks.

If the daemon stops during one of these commands, the member keeps the status that it had at that moment. Up to Incus
6.0.5, the status is Evacuated as soon as an evacuation begins. Later versions report Evacuating or Restoring until the
command finishes.
"""

from meshctl.agent import database
from meshctl.agent.instances import marks
from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.services.incus.database import execute, read_inventory
from meshctl.services.incus.member_operations import DURATION, wait_until_ended
from meshctl.topology import Node

AWAY = frozenset({"Evacuated", "Evacuating", "Restoring"})
"""The statuses of a fully or partly evacuated member. Incus reports them whether the member is online or offline."""

NO_MEMBER = "not a member"


async def evacuate(node: Node, other: Host) -> None:
    """Mark a member as evacuated, which takes its networks down. Incus stops an instance that still runs there.

    The request goes to a different member, so that it works even if this member's API is unavailable.
    """
    await wait_until_ended(node, other)
    seen = await state(node, other)
    if seen == "Evacuating":
        await _restore(node, other, "the evacuation was interrupted, and Incus cannot resume it")
    if seen in {"Online", "Evacuating", "Restoring"}:
        await _evacuate(node, other, "the member's instances have moved or are stopped")
    if any(one.config.get(marks.START) == marks.PENDING for one in (await read_inventory(other)).on(node.name)):
        await execute(
            other,
            *database.hand_over(node.name),
            reason="`incus cluster restore` would also start the stopped instances",
        )


async def mark_if_offline(node: Node, other: Host) -> None:
    """Mark a member as evacuated in the database if it has missed its heartbeats, because Incus would refuse to."""
    if await state(node, other) == "Offline":
        await execute(other, database.mark_drained(node.name), reason="the member is offline, but has been drained")


async def restore(node: Node, host: Host) -> None:
    """Put a member back into service, without starting or moving an instance."""
    await wait_until_ended(node, host)
    seen = await state(node, host)
    if seen == "Restoring":
        await _evacuate(node, host, "the restore was interrupted, and Incus cannot resume it")
    if seen in AWAY:
        await _restore(node, host, "the member returns to service")


async def state(node: Node, host: Host) -> str:
    """Return the status of the member `node` as reported by Incus on `host`."""
    seen = await incusapi.read(host, incusapi.MEMBERS, incusapi.members)
    return seen[node.name].status if node.name in seen else NO_MEMBER


async def _evacuate(node: Node, host: Host, reason: str) -> None:
    argv = ["incus", "cluster", "evacuate", "-q", "--force", "--action=stop", node.name]
    await host.run(argv, reason=reason, timeout=DURATION)


async def _restore(node: Node, host: Host, reason: str) -> None:
    await execute(host, *database.claim(node.name), reason="meshctl starts and moves each instance individually")
    await host.run(["incus", "cluster", "restore", "-q", "--force", node.name], reason=reason, timeout=DURATION)
