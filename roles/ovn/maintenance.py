"""Prepare OVN on a host for maintenance, and restore it afterwards.

The host's chassis is unregistered, and other hosts take over northd and the leadership of the databases.

The database servers are stopped but remain Raft members, because a member that leaves with `cluster/leave` cannot
rejoin with its data. OVN has no command to transfer leadership. Stopping the Raft leader delays writes to that database
by 1.6 s and has no other effect.
"""

from meshctl.contract.cluster import Cluster
from meshctl.contract.maintenance import STOP_TIMEOUT, Maintenance, any_other_host
from meshctl.host.base import QUERY_TIMEOUT, Host
from meshctl.services.systemd.units import start_units, units
from meshctl.topology import Node

from .central import status
from .databases import CONTROLLER, NORTHD, Database, databases

ELECTION = 30.0
"""Seconds to wait for the other members to elect a leader."""


async def drain(node: Node, host: Host, cluster: Cluster) -> None:
    """Unregister the chassis while the database still answers, then stop northd and each database server."""
    running = await _running(host, CONTROLLER, NORTHD)
    for unit, why in ((CONTROLLER, "the chassis must unregister"), (NORTHD, "northd on another host must take over")):
        if unit in running:
            await host.run(["systemctl", "stop", unit], reason=why, timeout=STOP_TIMEOUT)
    for database in databases(cluster.topology):
        await stop_server(database, host, any_other_host(node, cluster))


async def restore(node: Node, host: Host, cluster: Cluster) -> None:
    """Start the host's stopped OVN services, beginning with the databases."""
    servers = [database.unit for database in databases(cluster.topology)]
    for names in (servers, [NORTHD, CONTROLLER]) if node.voter else ([CONTROLLER],):
        # northd is masked while the hosts' releases differ (see schemas.py).
        found = (await units(host, *names)).values()
        if stopped := [unit.name for unit in found if not (unit.active or unit.masked)]:
            await start_units(host, *stopped, reason="OVN is not running on this host", timeout=STOP_TIMEOUT)


async def stop_server(database: Database, host: Host, other: Host) -> None:
    """Stop a running database server and, if it was the leader, wait for a new leader."""
    if database.unit not in await _running(host, database.unit):
        return
    before = await _leader(database, other)
    mine = await status(host, database, timeout=QUERY_TIMEOUT)
    argv = ["systemctl", "stop", database.unit]
    await host.run(argv, reason=f"the other servers take over {database.schema}", timeout=STOP_TIMEOUT)
    if mine is None or mine.role != "leader":
        return

    async def headless() -> str:
        now = await _leader(database, other)
        return "" if now not in {"unknown", before} else f"the leader is {now}"

    await other.until(f"a new leader of {database.schema}", headless, timeout=ELECTION, every=0.1)


async def _leader(database: Database, host: Host) -> str:
    seen = await status(host, database, timeout=QUERY_TIMEOUT)
    return seen.leader if seen else "unknown"


async def _running(host: Host, *names: str) -> frozenset[str]:
    return frozenset(name for name, unit in (await units(host, *names)).items() if unit.active)


MAINTENANCE = Maintenance(drain=drain, restore=restore)
