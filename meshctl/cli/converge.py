# ruff: noqa: PLC0415  (imports happen where they are needed)
"""A run from its operation to its exit code: hosts reached and locked, and the readers of its events."""

import sys
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

import click

from meshctl.cli.exits import INTERRUPTED, REFUSED, UNHEALTHY
from meshctl.cli.options import Options
from meshctl.cli.prompt.wiping import as_options
from meshctl.cli.view.output import counted, emit_json

if TYPE_CHECKING:
    from meshctl.cli.view.progress import Reader
    from meshctl.cli.view.runlog import RunLog
    from meshctl.contract.cluster import Cluster
    from meshctl.engine.events import Event, Report
    from meshctl.host.clusterlock import locked
    from meshctl.host.ssh import SshHost
    from meshctl.operations.operation import Operation
    from meshctl.state import StateFolder
    from meshctl.topology import Topology


@dataclass(frozen=True)
class Job:
    """What one run is about."""

    command: str
    """As it is typed: "certs renew"."""
    topology: "Topology"
    options: Options
    operation: "Operation"
    arguments: str = ""
    """What followed the topology on the command line."""
    verdicts: tuple[str, str] | None = None
    """What it means when all steps ended well, or not; by default, that the cluster is healthy, or not."""
    accept_new: bool = False
    """Whether unknown SSH host keys are recorded without a question."""
    some: bool = False
    """Whether it continues with those hosts that can be reached; else all have to be there."""
    wipe: frozenset[tuple[str, str]] = frozenset()
    """Disks (node, path) that may be wiped."""
    watch: "tuple[Reader, ...]" = ()
    """Further readers of the events, after the log."""

    @property
    def slug(self) -> str:
        """The command in names of files and schemas."""
        return self.command.replace(" ", "-")

    @property
    def again(self) -> str:
        """The command line that goes on where this run ended."""
        return self.options.line(self.command, self.topology, f"{self.arguments}{as_options(self.wipe)}")


def run(job: Job) -> int:
    """The whole run, shown as the operator wants it; returns the exit code."""
    import asyncio

    from meshctl.cli.view.runlog import RunLog
    from meshctl.errors import MeshctlError

    try:
        state = job.options.state(job.topology)
        state.ensure()
        _protect(job, state)
        with RunLog.of(job.slug, state.runs, job.options.log_file) as log:
            report = asyncio.run(_converge(job, state, log))
    except MeshctlError as error:
        if job.options.json:
            from meshctl.cli.view.report import not_started
            from meshctl.errors import single

            emit_json(job.slug, {**not_started(single(error)), **job.operation.as_json()})
        raise
    _show(job, report, log)
    return exit_code(report)


def exit_code(report: "Report") -> int:
    """What the shell learns of a run that got to its end."""
    if report.stopped:
        return report.stopped.exit_code
    if report.interrupted:
        return INTERRUPTED
    if report.refused:
        return REFUSED
    return 0 if report.ok else UNHEALTHY


@asynccontextmanager
async def looking(
    options: Options, topology: "Topology", *, some: bool = False, wipe: frozenset[tuple[str, str]] = frozenset()
) -> "AsyncIterator[Cluster]":
    """The cluster before the question whether it may be changed: no host takes a change. `some`: see Job."""
    from meshctl.cli.reach import reached

    state = options.state(topology)
    state.ensure()
    async with reached(topology, options, state, accept_new=False, some=some) as hosts:
        yield unchanged(topology, hosts, state, wipe)


def unchanged(
    topology: "Topology",
    hosts: "Mapping[str, SshHost]",
    state: "StateFolder",
    wipe: frozenset[tuple[str, str]] = frozenset(),
) -> "Cluster":
    """The cluster of hosts that refuse every change."""
    from meshctl.contract.cluster import Cluster
    from meshctl.host.views import ReadOnlyHost

    return Cluster(topology, {name: ReadOnlyHost(host) for name, host in hosts.items()}, state, wipe=wipe)


def _protect(job: Job, state: "StateFolder") -> None:
    """Encrypt the CA's key where the topology wants it and it is not yet; before any host is touched."""
    from meshctl.pki.ca import protect

    for text in protect(state) if job.operation.changes else ():
        click.echo(text, err=True)


async def _converge(job: Job, state: "StateFolder", log: "RunLog") -> "Report":
    import asyncio

    from meshctl.cli import history
    from meshctl.cli.reach import reached
    from meshctl.cli.view.progress import progress, to_all
    from meshctl.contract.cluster import Cluster
    from meshctl.engine.discovery import discover, roles_of
    from meshctl.host.holder import Holder
    from meshctl.operations.operation import Session

    began = Holder.here(log.files[0].stem)
    importing = asyncio.create_task(asyncio.to_thread(discover))  # all roles, while hosts take the logins
    click.echo(f"connecting to {counted(len(job.topology.nodes), 'host')}", err=True)
    async with reached(job.topology, job.options, state, accept_new=job.accept_new, some=job.some) as hosts:
        cluster = Cluster(job.topology, hosts, state, wipe=job.wipe)
        await importing
        events: list[Event] = []
        if report := await job.operation.look(replace(cluster, note=_note), events.append):
            await _tell(job, log, events)
            return report
        async with _locked(job, hosts, log) as lease, progress(job.options) as show:
            emit = to_all(log.take, *job.watch, show)
            report = await job.operation.run(Session(cluster, roles_of(job.topology), emit, hosts, lease))
            if job.operation.recorded and (why := await history.keep(hosts, job.command, began, report)):
                log.note("not_in_the_history", why=why)
    return replace(report, stopped=lease.lost) if lease else report


async def _tell(job: Job, log: "RunLog", events: "Sequence[Event]") -> None:
    """A run that need not begin is told like any other."""
    from meshctl.cli.view.progress import progress, to_all

    async with progress(job.options) as show:
        emit = to_all(log.take, show)
        for event in events:
            emit(event)


@asynccontextmanager
async def _locked(job: Job, hosts: "Mapping[str, SshHost]", log: "RunLog") -> "AsyncIterator[locked | None]":
    """The hosts' locks, for a run that changes hosts; the other runs need none."""
    if not job.operation.changes:
        yield None
        return
    from meshctl.host.clusterlock import locked
    from meshctl.host.holder import Holder

    holder = Holder.here(log.files[0].stem)
    async with locked(hosts, holder, say=lambda text: click.echo(text, err=True)) as lease:
        log.note("locked", holder=str(holder))
        yield lease
    if lease.lost:
        log.note("lock_lost", error=str(lease.lost))


def _show(job: Job, report: "Report", log: "RunLog") -> None:
    if job.options.json:
        from meshctl.cli.view.report import as_json

        emit_json(job.slug, {**as_json(report), **job.operation.as_json()})
        return
    from meshctl.cli.view.output import coloured
    from meshctl.cli.view.summary import summarize

    style = coloured(sys.stdout)
    text = summarize(report, again=job.again, log=str(log.files[-1]), style=style, verdicts=job.verdicts)
    click.echo(text, color=True)


def _note(text: str) -> None:
    """Before the run has begun."""
    click.echo(f"note: {text}", err=True)
