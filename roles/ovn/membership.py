"""Remove a permanently lost host from OVN's Raft clusters and from the list of chassis."""

import asyncio
from collections.abc import Mapping

from meshctl.contract.cluster import Cluster
from meshctl.contract.maintenance import any_other_host
from meshctl.contract.membership import FAILURE_DETECTION, Membership, ask_if_reachable, despite_errors
from meshctl.errors import ConnectError, ConnectionLost
from meshctl.host.base import Host
from meshctl.services.tls import CA, CERTIFICATE, KEY
from meshctl.topology import Node, Topology, endpoint
from meshctl.topology.duties import has_non_voters

from . import central, gate, parse
from .databases import Database, databases

_REASON = "removing the host from the cluster"


async def stale_members(node: Node, host: Host, cluster: Cluster) -> list[str]:
    """List the node's Raft memberships and chassis entry that are stale because the host lost its database files."""
    other, topology = await _other_server(node, cluster), cluster.topology
    stores, statuses = await asyncio.gather(
        _stores(host, topology),
        asyncio.gather(*(central.status(other, database) for database in databases(topology))),
    )
    stale = [
        f"member {node.name} of {database.schema}"
        for database, status in zip(databases(topology), statuses, strict=True)
        if status and database.raft(node) in status.servers and not _has_member_file(stores, database, node)
    ]
    if await _registered(node, other, topology) and not await _is_chassis(node, host, stores, topology):
        stale.append(f"chassis {node.name} of OVN")
    return stale


async def remove_member(node: Node, host: Host, cluster: Cluster) -> None:
    """Remove the node's stale Raft members, one database after the other, and then remove its chassis."""
    other, topology = await _other_server(node, cluster), cluster.topology
    stores = await _stores(host, topology)
    for database in databases(topology):
        if not _has_member_file(stores, database, node):
            await kick(database, node, other, _REASON)
    if not await _is_chassis(node, host, stores, topology) and await _registered(node, other, topology):
        await _remove_chassis(node, other, cluster)


async def kick(database: Database, node: Node, other: Host, reason: str) -> None:
    """Remove the node from a database's Raft cluster if it is still a member.

    Any member accepts `cluster/kick` and forwards the request to the Raft leader. Membership is checked first, because
    the command fails with "unknown server" if the node was already removed.
    """
    address = database.raft(node)

    async def leaderless() -> str:
        status = await central.status(other, database)
        return "" if status and status.member else f"{status.status if status else 'no answer'}, no leader"

    async def listed() -> str:
        status = await central.status(other, database)
        return f"{address} is still a member" if status is None or address in status.servers else ""

    await other.until(f"a leader of {database.schema}", despite_errors(leaderless), timeout=FAILURE_DETECTION)
    if not await listed():
        return
    argv = ["ovs-appctl", "-t", database.control, "cluster/kick", database.schema, address]
    await other.run(argv, reason=f"{reason}; {database.schema} still lists it as a member")
    await other.until(
        f"{database.schema} to drop the member {node.name}", despite_errors(listed), timeout=FAILURE_DETECTION
    )


async def _other_server(node: Node, cluster: Cluster) -> Host:
    """Return another host that runs the databases. A host that was just added to `voters` does not run them yet."""
    topology = cluster.topology
    for voter in topology.voters if has_non_voters(topology) else ():
        if voter != node and await central.status_or_none(cluster.host(voter), databases(topology)[1]):
            return cluster.host(voter)
    return any_other_host(node, cluster)


async def _is_chassis(node: Node, host: Host, stores: Mapping[str, parse.Store], topology: Topology) -> bool:
    """Return whether OVN is set up on the node's current machine, so that its chassis entry is not stale."""
    if node.voter:
        return _has_member_file(stores, databases(topology)[1], node)
    argv = ["ovs-vsctl", f"--timeout={host.patience(5)}", "get", "Open_vSwitch", ".", "external_ids:ovn-encap-ip"]
    found = await ask_if_reachable(host, argv)
    return found is not None and found.stdout.strip().strip('"') == str(node.loopback)


def _has_member_file(stores: Mapping[str, parse.Store], database: Database, node: Node) -> bool:
    store = stores.get(database.letter)
    return store is not None and store.member and store.address == database.raft(node)


async def _stores(host: Host, topology: Topology) -> Mapping[str, parse.Store]:
    try:
        return await central.read_stores(host, topology)
    except (ConnectError, ConnectionLost):
        return {}


async def _registered(node: Node, other: Host, topology: Topology) -> bool:
    """Return whether the node is registered as a chassis.

    This waits for the database, which may have no leader just after a host has failed.
    """
    names: set[str] = set()

    async def silent() -> str:
        chassis = await gate.registered_chassis(other, topology)
        names.update(one.name for one in chassis or ())
        return "no answer" if chassis is None else ""

    await other.until("OVN's southbound database", silent, timeout=FAILURE_DETECTION)
    return node.name in names


async def _remove_chassis(node: Node, other: Host, cluster: Cluster) -> None:
    """Delete the node's chassis, trying all remaining servers because only the leader accepts changes."""
    southbound = databases(cluster.topology)[1]
    staying = [one.loopback for one in cluster.topology.voters if one.name != node.name]
    servers = ",".join(f"ssl:{endpoint(address, southbound.port)}" for address in staying)
    tls = ("-p", KEY, "-c", CERTIFICATE, "-C", CA)
    begin = ["ovn-sbctl", f"--db={servers}", *tls, f"--timeout={other.patience(20)}"]
    await other.run([*begin, "--if-exists", "chassis-del", node.name], reason=_REASON)


MEMBERSHIP = Membership(stale_members=stale_members, remove_member=remove_member)
