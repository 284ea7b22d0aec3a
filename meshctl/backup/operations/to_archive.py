"""The `backup` command for an archive, which saves the cluster's data even if some hosts are down."""

import asyncio
from collections.abc import Collection
from dataclasses import dataclass, replace
from typing import Any

from meshctl.backup.archives import series
from meshctl.backup.archives.archive import Archive, Contents, inspect
from meshctl.backup.archives.offsite import Location
from meshctl.backup.archives.series import Entry
from meshctl.backup.envelope import Envelope
from meshctl.backup.selection import Selection
from meshctl.contract.backup import HISTORY, UNMANAGED
from meshctl.engine.events import Report
from meshctl.engine.executor import Executor
from meshctl.engine.plan import Plan
from meshctl.operations.operation import Operation, Session

from .collecting import collect_steps, contents_json, manifest, topology_piece


@dataclass
class BackupCluster(Operation):
    """The operation that writes one backup archive. After the run, `contents` holds the archive's manifest."""

    path: Location
    envelope: Envelope
    standstill: bool = False
    """Whether daemons may be stopped, on one host at a time, to copy data that cannot be copied while they run."""
    volumes: Entry | None = None
    """The position of this archive in the series of incremental backups, or None for the configuration alone."""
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
        if session.resumed and self.volumes:  # The interrupted attempt has left snapshots under its timestamp.
            self.volumes = replace(self.volumes, stamp=series.now())
            self.path = self.path.with_name(self.volumes.name)
        reached = [node for node in cluster.topology.nodes if node.name in cluster.hosts]
        async with Archive(self.path, self.envelope) as archive:
            await archive.add(topology_piece(cluster.topology))
            selection = Selection(without=self.without)
            steps = collect_steps(
                session.roles, reached, archive, standstill=self.standstill, volumes=self.volumes, selection=selection
            )
            report = await Executor(Plan(steps), cluster, session.emit).run()
            if report.interrupted:
                return report
            self.contents = manifest(cluster, archive, report.results)
            if self.volumes:
                self.contents = replace(self.contents, stamp=self.volumes.stamp, base=self.volumes.base)
            if self.contents.missing:  # The mark comes first, so that the archive never exists without it.
                series.mark_incomplete(self.path)
            self.size = await archive.finish(self.contents)
        if self.volumes:
            series.record_size(self.path.parent, self.volumes)
            # No archive holds these two kinds, so one that excludes them still replaces one that does not.
            series.record_exclusions(self.path.parent, self.volumes, set(self.without) - {HISTORY, UNMANAGED})
        if self.envelope.opens:
            await asyncio.to_thread(inspect, self.path, self.envelope)
        return report

    def as_json(self) -> dict[str, Any]:
        """Return the path, size and contents of the archive for the JSON report."""
        return contents_json(self.contents, str(self.path), self.size)
