"""Stop NUT and restore its original configuration files on the hosts where meshctl configured NUT."""

from meshctl.contract.cluster import Cluster
from meshctl.contract.removal import Removal
from meshctl.host.base import Host
from meshctl.host.managed import HEADER
from meshctl.services.systemd.removal import give_back, present, stop
from meshctl.services.systemd.units import start_units
from meshctl.topology import Node

from . import files


async def is_configured(host: Host) -> bool:
    """Return whether meshctl has configured NUT on the host."""
    return HEADER in (await host.read(files.MODE) or "")


async def holdings(node: Node, host: Host, cluster: Cluster) -> list[str]:
    """List what the host would lose if this role were removed, namely the automatic shutdown on low battery."""
    del node, cluster
    return ["the automatic shutdown on low battery"] if await is_configured(host) else []


async def remove_server(host: Host, *, reason: str) -> None:
    """Remove the NUT driver and server.

    The server's systemd drop-in is deleted last. If the removal is interrupted, the next run finds the drop-in and
    finishes the removal.
    """
    if await present(host, files.RETRY):
        await stop(host, files.SERVER_UNIT, "nut-driver@*", reason=reason, disable=False)
        await give_back(host, [files.DRIVER, files.SERVER, files.USERS, files.TIMER, files.TIMER_SCRIPT], reason=reason)
        await start_units(host, files.ENUMERATOR, reason="the UPS driver's unit must be removed", restart=True)
        await stop(host, files.SERVER_UNIT, reason=reason)
        await give_back(host, [files.RETRY], reason=reason)


async def remove(node: Node, host: Host, cluster: Cluster) -> None:
    """Remove NUT's configuration.

    The UPS monitor is stopped first, so that it does not mistake the stopped NUT server for a UPS failure.
    """
    del node, cluster
    if await is_configured(host):
        reason = "the cluster no longer has a UPS"
        await stop(host, files.MONITOR_UNIT, reason=reason, disable=False)
        await remove_server(host, reason=reason)
        await give_back(host, [files.MONITOR, files.MODE], reason=reason)


REMOVAL = Removal(holdings=holdings, remove=remove)
