"""The `restore-backup` command, which recreates archived objects that the cluster lacks. Nothing is overwritten."""

import asyncio
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any

from meshctl.backup.archives import series
from meshctl.backup.archives.archive import Contents, compressed_members, inspect
from meshctl.backup.archives.offsite import Location
from meshctl.backup.envelope import DamagedError, Envelope
from meshctl.contract.backup import Backup, Lost, Saved
from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem
from meshctl.engine.abilities import providers
from meshctl.engine.discovery import roles_of
from meshctl.engine.events import Patience, Report, Step
from meshctl.engine.steps import for_cluster, gate, in_turn, role_step, with_healing
from meshctl.operations.operation import Operation, Session, Steps


@dataclass
class RestoreBackup(Operation):
    """The operation that restores missing objects from a backup into a working cluster."""

    chain: Sequence[Saved]
    only: Sequence[str] = ()
    incomplete: DamagedError | None = None
    """The result of `incomplete_error`, if the newest archive is incomplete."""
    roll_back: bool = False
    """Whether the selected instances are first set aside under other names."""
    lacking: list[str] = field(default_factory=list)
    differences: list[str] = field(default_factory=list)
    """The differences between this cluster and the cluster that was backed up."""
    _set_aside: bool = field(default=False, init=False)

    async def run(self, session: Session) -> Report:
        """Check again what is missing, now that the hosts are locked, and restore the missing objects."""
        if self.roll_back:
            return await self._roll_back(session)
        notes: list[str] = []
        lost, first = await self.survey(session.cluster, notes.append), session.cluster.first_node
        steps = [role_step(name, "restore", first, for_cluster(one.restore)) for name, one in lost.items()]
        report = await Steps(in_turn(*map(with_healing, steps), self._completeness_steps(lost))).run(session)
        restored = {result.step.id for result in report.results if result.state.good} >= {step.id for step in steps}
        self.differences = [
            line for one in lost.values() if one.what and restored and not self.only for line in one.differences
        ]
        return replace(report, notes=(*notes, *report.notes))

    async def _roll_back(self, session: Session) -> Report:
        """Set the selected instances aside, and then restore what is missing. A resumed run sets them aside once."""

        async def restore(cluster: Cluster) -> None:
            self._set_aside = True
            for one in (await self.survey(cluster, cluster.note)).values():
                await one.restore(cluster)

        first = session.cluster.first_node
        aside = {} if self._set_aside else await self.survey_rollback(session.cluster)
        steps = [role_step(name, "set aside", first, for_cluster(one.restore)) for name, one in aside.items()]
        steps.append(role_step("incus", "restore", first, for_cluster(restore)))
        return await Steps(in_turn(*(with_healing(step, *self.only) for step in steps))).run(session)

    async def survey_rollback(self, cluster: Cluster) -> dict[str, Lost]:
        """Return the objects that a rollback sets aside, by role. Nothing is changed."""
        able = {one.name: one.offers.set_aside for one in providers(roles_of(cluster.topology), Backup)}
        return {name: await ask(cluster, self.chain, self.only) for name, ask in able.items() if ask}

    def _completeness_steps(self, lost: Mapping[str, Lost]) -> list[Step]:
        """Return a failing last step if the archive is incomplete, unless it has all the data that `only` selects."""
        without_data = [what for one in lost.values() for what in one.without_data]
        if not self.incomplete or (self.only and not without_data):
            return []
        seen = f"no data for: {', '.join(without_data)}" if without_data else "missing data, as listed above"
        advice = self.incomplete.advice + (" First delete whatever was created empty." if without_data else "")
        problem = Problem("", self.incomplete.message, "a complete archive", seen, advice=advice, final=True)

        async def report_problem(_cluster: Cluster) -> list[Problem]:
            return [problem]

        return [gate("archive", report_problem, Patience(lambda: 1.0))]

    async def survey(self, cluster: Cluster, note: Callable[[str], None]) -> dict[str, Lost]:
        """Return the archived objects that the cluster lacks, by role. Nothing is changed."""
        able = {one.name: one.offers.lost for one in providers(roles_of(cluster.topology), Backup) if one.offers.lost}
        found = {name: await ask(replace(cluster, note=note), self.chain, self.only) for name, ask in able.items()}
        self.lacking = [what for one in found.values() for what in one.what]
        return found

    def as_json(self) -> dict[str, Any]:
        """Return the missing objects and the differences from the original cluster, as keys of the JSON report."""
        return {"lacking": self.lacking, "differences": self.differences}


def open_archive(path: Location, envelope: Envelope) -> tuple[Contents, Saved]:
    """Read and verify an archive, and return its manifest and files. Raises the same errors as `inspect`."""
    files: dict[str, bytes] = {}
    return inspect(path, envelope, files), Saved(files, partial(_parts, path, envelope))


def incomplete_error(path: Location, contents: Contents) -> DamagedError:
    """Return the error for an archive whose manifest lists missing data. Its advice names an earlier archive."""
    archives = series.entries(path.parent, contents.cluster)
    own = next((one.stamp for one in archives.values() if one.name == path.name), contents.stamp)
    earlier = {stamp: one for stamp, one in archives.items() if stamp < own}
    usable = (one for one in series.complete_entries(path.parent, earlier) if one.volumes or not contents.stamp)
    other = f"the earlier archive {path.with_name(entry.name)}" if (entry := next(usable, None)) else "another archive"
    return DamagedError(
        f"{path} is incomplete, because its backup could not read all data",
        advice=f"For the missing data, use {other}.",
    )


def bases(path: Location, contents: Contents, envelope: Envelope) -> list[Saved]:
    """Return the base archives of an incremental archive, oldest first.

    Raises DamagedError if a base archive is not in the same directory.
    """
    return [saved for _, saved in base_files(path, contents, envelope)]


def base_files(path: Location, contents: Contents, envelope: Envelope) -> list[tuple[Location, Saved]]:
    """Return the path and the content of each base archive of an incremental archive, oldest first."""
    if not contents.base:
        return []
    if entry := series.entries(path.parent, contents.cluster).get(contents.base):
        before, saved = open_archive(file := path.with_name(entry.name), envelope)
        if before.stamp == contents.base:
            return [*base_files(file, before, envelope), (file, saved)]
    raise DamagedError(
        f"{path} is based on {contents.cluster}-{contents.base}.*.tar.age, which is not in the same directory",
        advice="Copy the base archive into that directory under its original name, or use an older archive.",
    )


async def _parts(path: Location, envelope: Envelope) -> AsyncIterator[tuple[str, bytes]]:
    files = compressed_members(path, envelope)
    while one := await asyncio.to_thread(next, files, None):
        yield one
