"""Recreate both OVN databases as single-node clusters from the surviving host's data.

`ovsdb-tool cluster-to-standalone` extracts the data, and `create-cluster` creates a new cluster from it. Transaction
ids start over, so ovn-controller rejects the database as "stale data" until the controller is reset.
"""

from functools import partial
from pathlib import Path

from meshctl.contract.cluster import Cluster
from meshctl.contract.recovery import COPIES, COPY_TIMEOUT, QuorumState, QuorumStatus, Recovery
from meshctl.host.base import Host
from meshctl.services.systemd.units import start_units, units
from meshctl.topology import Node, Topology

from . import schemas
from .central import status
from .databases import CONTROLLER, NORTHD, Database, databases, election_timer

SERVING = 120.0
"""Seconds to wait for the database servers, northd and ovn-controller to work again."""

_NEW_CLUSTER = (Path(__file__).parent / "new_cluster.sh").read_text()
_CONTROLLER = ("ovn-appctl", "-T", "3", "-t", "ovn-controller")


async def quorum_status(node: Node, host: Host, cluster: Cluster) -> QuorumStatus:
    """Return the quorum state that the surviving host's database servers report."""
    both = databases(cluster.topology)
    seen = {database: await status(host, database) for database in both}
    serving = {database: one.servers for database, one in seen.items() if one and one.member}
    if others := {one for database, servers in serving.items() for one in servers - {database.raft(node)}}:
        return QuorumStatus(QuorumState.OK, f"there is a leader, and the other members are {', '.join(sorted(others))}")
    if lost := [database.schema for database in both if database not in serving]:
        return QuorumStatus(QuorumState.LOST, f"no leader of {' and '.join(lost)}")
    return QuorumStatus(QuorumState.STANDALONE, f"{node.name} is the only server of both databases")


async def recover(node: Node, host: Host, cluster: Cluster) -> None:
    """Recreate each database cluster that has lost quorum, then start northd and reset ovn-controller."""
    lost = [database for database in databases(cluster.topology) if await _needs_new_cluster(node, host, database)]
    if lost:
        stop = ["systemctl", "stop", NORTHD, *(database.unit for database in lost)]
        await host.run(stop, reason="the database cluster has lost its quorum")
        timer = election_timer(cluster.topology)
        for database in lost:
            argv = ["sh", "-c", _NEW_CLUSTER, "sh", database.file, database.raft(node), COPIES, timer]
            await host.run(
                argv, reason=f"{database.schema} continues on the surviving host alone", timeout=COPY_TIMEOUT
            )
    wanted = [*(database.unit for database in databases(cluster.topology)), NORTHD, CONTROLLER]
    seen = await units(host, *wanted)
    if stopped := [name for name in wanted if not (seen[name].active or seen[name].masked)]:
        await start_units(host, *stopped, reason="OVN is not running on this host")
    for database in databases(cluster.topology):
        await host.until(database.schema, partial(_why_not_member, host, database), timeout=SERVING)
    if seen[NORTHD].masked:  # The voters with the older OVN are lost.
        await schemas.convert(host, cluster.topology)
        await schemas.unmask_northd(host)
    await _reconnect(host)


async def _needs_new_cluster(node: Node, host: Host, database: Database) -> bool:
    seen = await status(host, database)
    return not (seen and seen.member and seen.servers == {database.raft(node)})


async def _why_not_member(host: Host, database: Database) -> str:
    seen = await status(host, database)
    return "" if seen and seen.member else seen.status if seen else "no answer"


async def _reconnect(host: Host) -> None:
    """Reset ovn-controller's cluster state until it connects to the new database.

    ovn-controller remembers the last transaction id of the old cluster. Without the reset, it would keep rejecting the
    new database, whose transaction ids are lower.
    """

    async def apart() -> str:
        result = await host.query([*_CONTROLLER, "connection-status"], ok=None)
        seen = result.stdout.strip() or result.stderr.strip() or "no answer"
        if seen == "connected":
            return ""
        await host.run(
            [*_CONTROLLER, "sb-cluster-state-reset"], reason="the database's transaction ids started over", ok=None
        )
        return seen

    await host.until("ovn-controller to connect", apart, timeout=SERVING, every=1)


def _ports(topology: Topology) -> tuple[int, ...]:
    ovn = topology.ovn
    return ovn.northbound_port, ovn.northbound_raft_port, ovn.southbound_port, ovn.southbound_raft_port


RECOVERY = Recovery(quorum_status=quorum_status, recover=recover, ports=_ports)
