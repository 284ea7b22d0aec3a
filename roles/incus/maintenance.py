"""Take an Incus member out of service for maintenance, and put it back afterwards."""

import asyncio

from meshctl.agent import database
from meshctl.contract.cluster import Cluster
from meshctl.contract.maintenance import RESTORE_TIMEOUT, STOP_TIMEOUT, Maintenance, any_other_host, observer
from meshctl.contract.membership import despite_errors
from meshctl.errors import CommandError, CommandTimeout
from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.services.ceph import fencing
from meshctl.services.incus import daemon
from meshctl.services.incus.unavailable import UNAVAILABLE
from meshctl.services.systemd.units import units
from meshctl.topology import Node

from . import evacuation, outdated, sql, tunnels

UNITS = ("incus-startup.service", "incus.socket", "incus-user.socket", "incus.service")


FRESH = sql.command("global", database.heard_members(0.75))
"""The command that lists the members with a recent heartbeat.

The leader records heartbeats at intervals of half of `cluster.offline_threshold`.
"""


async def drain(node: Node, host: Host, cluster: Cluster) -> None:
    """Evacuate the member and stop its daemon, which hands its database role to another member.

    The database can only change its leader cleanly while the network is still up.
    """
    other = any_other_host(node, cluster)
    await other.until("Incus' database", lambda: database_error(other), timeout=STOP_TIMEOUT)
    if await evacuation.state(node, other) in evacuation.AWAY:
        await fencing.end_healing(node, other)
    await evacuation.evacuate(node, other)
    await evacuation.mark_if_offline(node, other)
    if any(unit.active for unit in (await units(host, *UNITS)).values()):
        await host.run(
            ["systemctl", "stop", *UNITS], reason="Incus must hand over its database role", timeout=STOP_TIMEOUT
        )
    await other.until("Incus' database", lambda: database_error(other), timeout=STOP_TIMEOUT)


async def restore(node: Node, host: Host, cluster: Cluster) -> None:
    """Start the daemon, and put the member back into service."""
    await outdated.refuse_if_behind(host, cluster.topology)
    enabled = await host.query(["systemctl", "is-enabled", *UNITS[:3]], ok=None)
    wanted = [unit for unit, word in zip(UNITS, enabled.stdout.split(), strict=False) if word == "enabled"]
    active = await host.query(["systemctl", "is-active", *wanted, "incus.service"], ok=None)
    if not active.ok:
        argv = ["systemctl", "start", *sorted(wanted, reverse=True), "incus.service"]
        await host.run(argv, reason="Incus is not running", timeout=RESTORE_TIMEOUT)
    await daemon.repeat_failed_qemu_check(host, RESTORE_TIMEOUT)
    other = observer(node, cluster)
    await host.until("Incus", lambda: database_error(host), timeout=RESTORE_TIMEOUT)
    if await evacuation.state(node, host) in evacuation.AWAY:
        await tunnels.start_sessions(host, cluster.topology)
        await _start_pools(host)
        await fencing.end_healing(node, other)
        # The other members may still consider it offline, and would then refuse to move its instances back.
        heard = despite_errors(lambda: _missing_heartbeat(host, node))
        await host.until(f"{node.name}'s heartbeat in Incus' database", heard, timeout=STOP_TIMEOUT)
        await tunnels.await_sessions(host, cluster.topology)
    await evacuation.restore(node, host)
    await tunnels.remove_group(host, cluster.topology)
    await host.until(f"the member {node.name}", lambda: _why_not_online(node, cluster), timeout=RESTORE_TIMEOUT)


async def _why_not_online(node: Node, cluster: Cluster) -> str:
    """Ask the first other member that answers. Incus may be stopped on a second host that is drained."""
    failure = ""
    for other in [host for name, host in cluster.hosts.items() if name != node.name] or [cluster.host(node)]:
        try:
            seen = await evacuation.state(node, other)
        except (CommandError, CommandTimeout) as error:
            failure = str(error)
        else:
            return "" if seen == "Online" else f"{node.name} is {seen}"
    return failure


async def _start_pools(host: Host) -> None:
    """Restart Incus if its Ceph pools are unavailable because Incus started before Ceph.

    Without the restart, Incus would reject instances on these pools for up to a minute.
    """
    pools = await incusapi.read(host, incusapi.POOLS, incusapi.pools)
    on_ceph = [name for name, pool in pools.items() if pool.kind in {"ceph", "cephfs"}]
    if UNAVAILABLE in await asyncio.gather(*(incusapi.pool_here(host, name) for name in on_ceph)):
        reason = "Incus started before Ceph was available, and cannot use its pools"
        await daemon.restart(host, reason=reason, seconds=RESTORE_TIMEOUT)
        await host.until("Incus", lambda: database_error(host), timeout=RESTORE_TIMEOUT)


async def _missing_heartbeat(host: Host, node: Node) -> str:
    return "" if (node.name,) in await sql.select(host, FRESH) else "no recent heartbeat"


async def database_error(host: Host) -> str:
    """Return why the Incus database is not usable from this host, or "" if it is.

    For half a minute after the leader fails, every query blocks. After that, all members are briefly listed as Offline.
    """
    try:
        seen = await incusapi.read(host, incusapi.MEMBERS, incusapi.members)
    except (CommandError, CommandTimeout) as error:
        return error.message
    return "all members are listed as Offline" if {member.status for member in seen.values()} == {"Offline"} else ""


MAINTENANCE = Maintenance(
    uses=frozenset({"ovn", "ceph_health"}),  # instances need both layers, although the cluster itself does not
    drain=drain,
    restore=restore,
)
