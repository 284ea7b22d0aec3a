"""The `backup` command, which saves the cluster's data in one archive, even if some hosts are down."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Iterator, Sequence
from dataclasses import asdict, dataclass, replace
from typing import Any

from meshctl.backup.archives import series
from meshctl.backup.archives.archive import Archive, Contents, inspect
from meshctl.backup.archives.offsite import Location
from meshctl.backup.archives.series import Entry
from meshctl.backup.envelope import Envelope
from meshctl.contract.ability import OnHost
from meshctl.contract.backup import Backup, Data, Piece, piece
from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Role
from meshctl.engine.abilities import Layer, layers
from meshctl.engine.events import Report, Step
from meshctl.engine.executor import Executor
from meshctl.engine.plan import Plan
from meshctl.engine.steps import in_turn, layer_step, with_healing
from meshctl.host.base import Host
from meshctl.host.holder import Holder
from meshctl.operations.operation import Operation, Session
from meshctl.topology import Node
from meshctl.topology.standalone import standalone

Ask = Callable[[Node, Host, Cluster], AsyncIterator[Piece]]


@dataclass
class BackupCluster(Operation):
    """The operation that writes one backup archive. After the run, `contents` holds the archive's manifest."""

    path: Location
    envelope: Envelope
    standstill: bool = False
    """Whether daemons may be stopped, on one host at a time, to copy data that cannot be copied while they run."""
    volumes: Entry | None = None
    """The position of this archive in the series of incremental backups, or None without `--volumes`."""
    without: Collection[str] = ()
    """The kinds of data that `--without` excludes from the backup, such as "images" or "s3"."""
    contents: Contents | None = None
    size: int = 0

    async def run(self, session: Session) -> Report:
        """Write an archive with all available data.

        If some data cannot be read, the step that collects it fails and the manifest lists the data as missing. An
        interrupted run leaves no archive. If the decryption key is available, the archive is read back and verified.
        """
        cluster = session.cluster
        source = cluster.topology.source
        reached = [node for node in cluster.topology.nodes if node.name in cluster.hosts]
        async with Archive(self.path, self.envelope) as archive:
            await archive.add(piece(f"topology/{source.name}", standalone(source).encode()))
            steps = collect_steps(
                session.roles, reached, archive, standstill=self.standstill, volumes=self.volumes, without=self.without
            )
            report = await Executor(Plan(steps), cluster, session.emit).run()
            if report.interrupted:
                return report
            self.contents = _manifest(cluster, archive, report)
            if self.volumes:
                self.contents = replace(self.contents, stamp=self.volumes.stamp, base=self.volumes.base)
            if self.contents.missing:  # The mark comes first, so that the archive never exists without it.
                series.mark_incomplete(self.path)
            self.size = await archive.finish(self.contents)
        if self.volumes:
            series.record_size(self.path.parent, self.volumes)
            series.record_exclusions(self.path.parent, self.volumes, self.without)
        if self.envelope.opens:
            await asyncio.to_thread(inspect, self.path, self.envelope)
        return report

    def as_json(self) -> dict[str, Any]:
        """Return the path, size and contents of the archive for the JSON report."""
        found = self.contents
        return {
            "file": str(self.path) if found else "",
            "size": self.size,
            "complete": bool(found and not found.missing),
            "members": [asdict(one) for one in found.members] if found else [],
            "missing": list(found.missing) if found else [],
            "left_out": list(found.left_out) if found else [],
        }


def collect_steps(
    roles: Sequence[Role],
    nodes: Sequence[Node],
    archive: Archive,
    *,
    standstill: bool,
    volumes: Entry | None = None,
    without: Collection[str] = (),
) -> list[Step]:
    """Return the steps that collect the backup data of all cluster layers from the given nodes.

    Most steps run concurrently. Steps that must stop a daemon run last.
    """

    def step(layer: str, ability: str, node: Node, ask: Ask) -> Step:
        async def collect(node: Node, host: Host, cluster: Cluster) -> None:
            async for one in ask(node, host, cluster):
                await archive.add(one)

        return layer_step(layer, ability, node, collect)

    together: list[Step] = []
    last: list[Step] = []
    for layer in layers(roles, Backup):
        backup = layer.offers
        if backup.shared:
            together.append(step(layer.name, "shared", nodes[0], _shared_collector(backup.shared)))
        if backup.own:
            together += [step(layer.name, "own", node, backup.own) for node in nodes]
        if backup.volumes and volumes:
            together.append(step(layer.name, "volumes", nodes[0], _volume_collector(backup.volumes, volumes)))
        together += _data_steps(layer, nodes[0], archive, volumes, without)
        if backup.standstill and standstill:
            last.append(step(layer.name, "standstill", nodes[-1], _standstill_collector(backup.standstill)))
    return in_turn(map(with_healing, together), last)


def _data_steps(
    layer: Layer[Backup], node: Node, archive: Archive, volumes: Entry | None, without: Collection[str]
) -> Iterator[Step]:
    """Yield a backup step for each optional kind of data, such as CephFS or S3.

    A final step records which data the backup does not include.
    """
    backup, included = layer.offers, []
    if volumes:
        included = ["volumes", *(kind for kind in backup.data if kind not in without)]
        yield from (
            layer_step(layer.name, kind, node, _save_action(backup.data[kind], archive, volumes))
            for kind in included[1:]
        )
    if backup.left_out:
        yield layer_step(layer.name, "left out", node, _list_omissions_action(backup.left_out, archive, included))


def _shared_collector(shared: Callable[[Host, Cluster], AsyncIterator[Piece]]) -> Ask:
    return lambda _node, host, cluster: shared(host, cluster)


def _save_action(data: Data, archive: Archive, entry: Entry) -> OnHost:
    async def save(_node: Node, _host: Host, cluster: Cluster) -> None:
        async with archive.one_stream:
            async for one in data(cluster, entry.stamp, entry.base):
                if isinstance(one, str):
                    archive.left_out.append(one)
                else:
                    await archive.add(one)

    return save


def _list_omissions_action(
    left_out: Callable[[Cluster, Collection[str]], Awaitable[list[str]]], archive: Archive, included: Collection[str]
) -> OnHost:
    async def name(_node: Node, _host: Host, cluster: Cluster) -> None:
        archive.left_out.extend(await left_out(cluster, included))

    return name


def _standstill_collector(standstill: Callable[[Cluster], AsyncIterator[Piece]]) -> Ask:
    return lambda _node, _host, cluster: standstill(cluster)


def _volume_collector(volumes: Callable[[Cluster, str, str], AsyncIterator[Piece]], entry: Entry) -> Ask:
    return lambda _node, _host, cluster: volumes(cluster, entry.stamp, entry.base)


def _manifest(cluster: Cluster, archive: Archive, report: Report) -> Contents:
    here = Holder.here("")
    unreachable = [
        f"{node.name} could not be reached" for node in cluster.topology.nodes if node.name not in cluster.hosts
    ]
    failed = [
        f"{result.step.id}: {message}"
        for result in report.results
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
