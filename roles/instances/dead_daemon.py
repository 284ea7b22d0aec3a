"""Refuse maintenance on a host whose instances cannot be moved or stopped, because its Incus does not answer.

Instances outlive their daemon, and the database then keeps their last state. Only their processes show what runs.
"""

from collections.abc import Sequence
from contextlib import suppress

from meshctl.agent.instances.inventory import Instance, Inventory
from meshctl.contract.cluster import Cluster
from meshctl.errors import CommandError, CommandTimeout, RefusedError, WaitError
from meshctl.host.base import Host
from meshctl.host.wait import listed
from meshctl.services import incus as incusapi

from . import presence

RESTART = (
    "systemctl kill -s KILL --kill-whom=main incus; systemctl reset-failed 'incus*'; "
    "systemctl start --no-block incus; incus admin waitready --timeout={seconds}"
)
"""The commands that restart a stopped, failed or hung Incus without stopping its instances.

A blocking start would join an attempt that is already failing, and report an error although the next one succeeds.
"""
RETURN = 60
"""The seconds in which systemd restarts an Incus that has crashed."""


async def has_returned(host: Host) -> bool:
    """Return whether the host's Incus does not answer at first, but does within `RETURN` seconds."""
    if not await _failure(host):
        return False
    with suppress(WaitError):  # `refuse_evacuation` reports that with its advice.
        await host.until("Incus", lambda: _failure(host), timeout=RETURN, every=1)
        return True
    return False


async def running_guests(host: Host, inventory: Inventory) -> list[Instance]:
    """Return the host's instances that have processes, except the virtual machines that run OSDs."""
    running = await presence.running_on(host)
    return [one for one in inventory.on(host.name) if one.directory in running and not one.runs_an_osd]


async def refuse_evacuation(cluster: Cluster, host: Host, inventory: Inventory) -> None:
    """Raise RefusedError if instances have yet to leave the host and its Incus does not answer.

    The stopped instances of an evacuated member need no daemon, so an evacuation can be repeated.
    """
    running = await running_guests(host, inventory)
    guests = [
        one
        for one in inventory.on(host.name)
        if one in running or (one.should_run and inventory.members[host.name].in_service and not one.runs_an_osd)
    ]
    takeover = "healing" if cluster.topology.heals else "`meshctl replace` or `meshctl remove`"
    await _require_incus(host, guests, f"switch the host off; {takeover} then starts its instances on Ceph elsewhere")


async def refuse_shutdown(host: Host, inventory: Inventory) -> None:
    """Raise RefusedError if instances run on the host and its Incus does not answer."""
    way_out = "run `systemctl poweroff` on this host first, which kills its instances"
    await _require_incus(host, await running_guests(host, inventory), way_out)


async def _failure(host: Host) -> str:
    """Return why the host's Incus does not answer, or "" if it does."""
    try:
        await incusapi.read(host, "/1.0", incusapi.config)
    except (CommandError, CommandTimeout) as error:
        return error.message
    return ""


async def _require_incus(host: Host, guests: Sequence[Instance], way_out: str) -> None:
    if guests and (failure := await _failure(host)):
        restart = RESTART.format(seconds=host.patience(120))
        raise RefusedError(
            host.name,
            f"Incus does not answer, so it cannot move or stop {listed(map(str, guests))}: {failure}",
            advice=f"Run `{restart}` on {host.name}, which stops no instance, and then the same meshctl command again. "
            f"If Incus does not start, {way_out}.",
        )
