"""Choose the host that creates each database cluster, and refuse if creating or joining would lose data."""

from collections.abc import Mapping

from meshctl.errors import RefusedError
from meshctl.topology import Topology

from .databases import Database, databases
from .parse import Store

Stores = Mapping[str, Mapping[str, Store]]
"""The state of all database files, keyed by node name and then by `nb` or `sb`."""


def creators(topology: Topology, stores: Stores) -> dict[str, str]:
    """Return, for each database, the host whose Raft cluster the other hosts will join.

    A host that is already a cluster member is preferred. Otherwise, the cluster is created by the host that has data in
    its standalone northbound database, or else by the first voter in the topology.

    Raises RefusedError if hosts belong to different or unknown clusters, or if data would be lost.
    """
    for database in databases(topology):
        _refuse_damaged(topology, database, stores)
        _refuse_other_clusters(topology, database, stores)
    keeper = _host_with_data(topology, stores)
    return {
        database.letter: next(iter(_members(topology, database, stores)), keeper) for database in databases(topology)
    }


def damaged_files(topology: Topology, stores: Stores) -> list[tuple[str, str]]:
    """Return (host, path) for each standalone database file that cannot be read."""
    return [
        (node.name, database.file)
        for node in topology.voters
        for database in databases(topology)
        if stores[node.name][database.letter].kind == "damaged"
    ]


def _members(topology: Topology, database: Database, stores: Stores) -> list[str]:
    voters_first = sorted(topology.nodes, key=lambda node: not node.voter)
    return [node.name for node in voters_first if stores[node.name][database.letter].member]


def _refuse_damaged(topology: Topology, database: Database, stores: Stores) -> None:
    """Raise RefusedError for a damaged database file that belongs to a cluster or contains logical networks."""
    for node in topology.nodes:
        store = stores[node.name][database.letter]
        if store.kind == "clustered" and not store.address:
            raise RefusedError(
                node.name,
                f"{database.file} belongs to a cluster and is damaged: ovsdb-tool can't read it",
                advice=_rejoin_advice(topology, database, stores),
            )
        if store.kind == "damaged" and store.rows:
            raise RefusedError(
                node.name,
                f"{database.file} is damaged and contains logical networks",
                advice=f"Start {database.unit} on this host. "
                "The server reads the intact part of the file, and the next write repairs the file. "
                "To cause a write, run `ovn-nbctl set NB_Global . external_ids:mended=yes`. "
                "If you do not need the networks, move the file away.",
            )


def _rejoin_advice(topology: Topology, database: Database, stores: Stores) -> str:
    """Return advice for a damaged file of a clustered database.

    The advice is to move the file away only if a majority of the hosts have intact copies.
    """
    if len(_members(topology, database, stores)) <= len(topology.voters) // 2:
        return "Keep the file, because the hosts with an intact copy are not a majority. See docs/how-to/recover.md."
    return (
        f"The other hosts have intact copies. On this host, run `systemctl stop {database.unit}; "
        f"mv {database.file} {database.file}.damaged`. Then run `meshctl bootstrap {topology.source}` to rejoin."
    )


def _refuse_other_clusters(topology: Topology, database: Database, stores: Stores) -> None:
    clusters: dict[str, str] = {}
    for node in topology.nodes:
        store = stores[node.name][database.letter]
        if store.kind != "clustered":
            continue
        if store.address != database.raft(node):
            raise RefusedError(
                node.name,
                f"{database.file} belongs to a cluster at {store.address}; this topology has {database.raft(node)}",
                advice=_advice(topology, database, stores, store),
            )
        if store.cluster:
            clusters.setdefault(store.cluster, node.name)
    if len(clusters) > 1:
        where = ", ".join(f"{name}: {cluster}" for cluster, name in clusters.items())
        raise RefusedError(
            list(clusters.values())[-1],
            f"the {database.schema} servers are in different clusters ({where})",
            advice=f"Decide which cluster to keep, and move {database.file} away on the hosts of the other cluster.",
        )


def _advice(topology: Topology, database: Database, stores: Stores, store: Store) -> str:
    """Return advice for a database file whose Raft address differs from the topology.

    The advice is to move the file away only if another host has the correct Raft address and belongs to a different
    database cluster. Otherwise, the advice is to restore the earlier addresses in the topology.
    """
    others = ((stores[node.name][database.letter], database.raft(node)) for node in topology.nodes)
    if any(one.member and one.address == address and one.cluster != store.cluster for one, address in others):
        return "The other hosts are in a different cluster. If this is the right host, move that file away."
    return (
        "The loopback addresses and OVN's raft ports of a running cluster cannot be changed. "
        f"Restore the earlier values in {topology.source}, and check that each node has its own `address`."
    )


def _host_with_data(topology: Topology, stores: Stores) -> str:
    northbound = databases(topology)[0]
    members = _members(topology, northbound, stores)
    with_data = [node.name for node in topology.nodes if stores[node.name][northbound.letter].rows]
    losers = with_data if members else with_data[1:]
    if losers:
        rival = members[0] if members else with_data[0]
        raise RefusedError(
            losers[0],
            f"{northbound.file} has logical networks of its own, which joining {rival}'s cluster would replace",
            advice="If you do not need these networks, "
            "move that file away on this host and restart ovn-ovsdb-server-nb.",
        )
    if with_data and not topology.node(with_data[0]).voter:
        raise RefusedError(
            with_data[0],
            f"{northbound.file} has logical networks, but only a voter can bring them into the cluster",
            advice="Add this host to `voters`. If you do not need these networks, move that file away instead.",
        )
    return (members or with_data or [topology.voters[0].name])[0]
