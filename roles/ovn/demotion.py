"""Keep OVN's databases and northd off a host that is not a voter."""

from meshctl.contract.cluster import Cluster
from meshctl.host.base import Host
from meshctl.services.systemd.removal import erase, stop
from meshctl.services.voters import JOIN_TIMEOUT, why_still_needed
from meshctl.topology import Node

from .central import status_or_none
from .databases import CENTRAL, NORTHD, Database, databases
from .maintenance import stop_server
from .membership import kick
from .parse import Store


async def leave_database(database: Database, store: Store, node: Node, cluster: Cluster) -> None:
    """Remove a former voter from a database's cluster, as soon as all configured voters are members.

    The file is deleted before the membership, because a server that was removed can never rejoin with its file. After
    an interruption, the operator can therefore either repeat or undo the edit.
    """
    host, voter = cluster.host(node), cluster.host(cluster.topology.voters[0])
    seen = await status_or_none(voter, database)
    if store.kind != "clustered" and not (seen and database.raft(node) in seen.servers):
        return

    async def needed() -> str:
        statuses = await cluster.each(lambda _node, other: status_or_none(other, database))
        sizes = {name: len(one.servers) for name, one in statuses.items() if one and one.member}
        return why_still_needed(cluster.topology, node, sizes.keys(), max(sizes.values(), default=0))

    await host.until(f"all voters to join {database.schema}", needed, timeout=JOIN_TIMEOUT)
    reason = f"{node.name} is no longer a voter"
    await stop_server(database, host, voter)
    if store.kind == "clustered":
        await erase(host, database.file, reason=reason)
    await kick(database, node, voter, reason)


async def stop_central(host: Host, cluster: Cluster) -> None:
    """Stop and disable northd and the database servers, which the package starts on every host."""
    servers = (database.unit for database in databases(cluster.topology))
    reason = "only voters run OVN's databases and northd"
    # Disabling a server's own unit would only delete the alias by which northd's unit refers to it.
    await stop(host, NORTHD, *servers, reason=reason, disable=False)
    await stop(host, CENTRAL, reason=reason)
