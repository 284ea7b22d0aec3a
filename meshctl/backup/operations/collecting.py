"""Collect the files that the roles offer for a backup, and list what is missing."""

from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Iterator, Sequence
from dataclasses import asdict
from typing import Any

from meshctl.backup.archives.archive import Archive, Contents
from meshctl.backup.archives.series import Entry
from meshctl.backup.omissions import record_omissions
from meshctl.backup.repository.configuration import Configuration
from meshctl.backup.selection import Selection
from meshctl.contract.ability import OnHost
from meshctl.contract.backup import Backup, Data, Omission, Piece, piece
from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Role
from meshctl.engine.abilities import Provider, providers
from meshctl.engine.events import Step, StepResult
from meshctl.engine.steps import in_turn, role_step, with_healing
from meshctl.host.base import Host
from meshctl.host.holder import Holder
from meshctl.topology import Node, Topology
from meshctl.topology.standalone import standalone

Ask = Callable[[Node, Host, Cluster], AsyncIterator[Piece]]
Collector = Archive | Configuration


def topology_piece(topology: Topology) -> Piece:
    return piece(f"topology/{topology.source.name}", standalone(topology.source).encode())


def collect_steps(
    roles: Sequence[Role],
    nodes: Sequence[Node],
    archive: Collector,
    *,
    standstill: bool,
    volumes: Entry | None = None,
    selection: Selection | None = None,
    omit: Collection[str] = (),
) -> list[Step]:
    """Return the steps that collect the backup data of all roles from the given nodes.

    Most steps run concurrently. Steps that must stop a daemon run last.
    """

    def step(role: str, ability: str, node: Node, ask: Ask) -> Step:
        async def collect(node: Node, host: Host, cluster: Cluster) -> None:
            async for one in ask(node, host, cluster):
                await archive.add(one)

        return role_step(role, ability, node, collect)

    together: list[Step] = []
    last: list[Step] = []
    for provider in providers(roles, Backup):
        backup = provider.offers
        if backup.shared:
            together.append(step(provider.name, "shared", nodes[0], _shared_collector(backup.shared)))
        if backup.own:
            together += [step(provider.name, "own", node, backup.own) for node in nodes]
        if backup.volumes and volumes:
            together.append(step(provider.name, "volumes", nodes[0], _volume_collector(backup.volumes, volumes)))
        together += _data_steps(provider, nodes[0], archive, volumes, selection or Selection())
        if backup.standstill and standstill:
            last.append(step(provider.name, "standstill", nodes[-1], _standstill_collector(backup.standstill)))
    return in_turn((with_healing(one) for one in together if one.id.partition("@")[0] not in omit), last)


def _data_steps(
    provider: Provider[Backup], node: Node, archive: Collector, volumes: Entry | None, selection: Selection
) -> Iterator[Step]:
    """Yield a backup step for each optional kind of data, such as CephFS or S3.

    A final step records which data the backup does not include.
    """
    backup, included = provider.offers, []
    if volumes:
        included = ["volumes", *(kind for kind in backup.data if kind not in selection.without)]
        yield from (
            role_step(provider.name, kind, node, _save_action(backup.data[kind], archive, volumes, selection))
            for kind in included[1:]
        )
    if backup.left_out:
        action = _list_omissions_action(backup.left_out, archive, included, selection if volumes else None)
        yield role_step(provider.name, "left out", node, action)


def _shared_collector(shared: Callable[[Host, Cluster], AsyncIterator[Piece]]) -> Ask:
    return lambda _node, host, cluster: shared(host, cluster)


def _save_action(data: Data, archive: Collector, entry: Entry, selection: Selection) -> OnHost:
    async def save(_node: Node, host: Host, cluster: Cluster) -> None:
        omissions = []
        async with archive.one_stream:
            async for one in data(cluster, entry.stamp, entry.base):
                if isinstance(one, Omission):
                    omissions.append(one)
                else:
                    await archive.add(one)
        record_omissions(omissions, selection, archive.left_out, host.name)

    return save


def _list_omissions_action(
    left_out: Callable[[Cluster, Collection[str]], Awaitable[list[Omission]]],
    archive: Collector,
    included: Collection[str],
    selection: Selection | None,
) -> OnHost:
    async def name(_node: Node, host: Host, cluster: Cluster) -> None:
        record_omissions(await left_out(cluster, included), selection, archive.left_out, host.name)

    return name


def _standstill_collector(standstill: Callable[[Cluster], AsyncIterator[Piece]]) -> Ask:
    return lambda _node, _host, cluster: standstill(cluster)


def _volume_collector(volumes: Callable[[Cluster, str, str], AsyncIterator[Piece]], entry: Entry) -> Ask:
    return lambda _node, _host, cluster: volumes(cluster, entry.stamp, entry.base)


def manifest(cluster: Cluster, archive: Collector, results: Sequence[StepResult]) -> Contents:
    """Return the manifest, which lists each unreachable host and each failed step as missing."""
    here = Holder.here("")
    unreachable = [
        f"{node.name} could not be reached" for node in cluster.topology.nodes if node.name not in cluster.hosts
    ]
    failed = [
        f"{result.step.id}: {message}"
        for result in results
        if not result.state.good
        for message in [problem.what for problem in result.problems] or [str(result.state)]
    ]
    by = f"{here.who} on {here.where}"
    return Contents(
        cluster.topology.cluster,
        here.since,
        by,
        tuple(archive.members),
        (*unreachable, *failed),
        left_out=tuple(sorted(archive.left_out)),
    )


def contents_json(found: Contents | None, place: str, size: int) -> dict[str, Any]:
    return {
        "file": place if found else "",
        "size": size,
        "complete": bool(found and not found.missing),
        "members": [asdict(one) for one in found.members] if found else [],
        "missing": list(found.missing) if found else [],
        "left_out": list(found.left_out) if found else [],
    }
