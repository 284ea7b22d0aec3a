# ruff: noqa: PLC0415  (imports happen where they are needed)
"""Run an operation: connect to the hosts, lock them, show the progress, and return an exit code."""

import sys
import time
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

import click

from meshctl.cli.exits import INTERRUPTED, REFUSED, UNHEALTHY
from meshctl.cli.options import Options
from meshctl.cli.prompt.wiping import as_options
from meshctl.cli.view.output import counted, emit_json
from meshctl.cli.view.wrapping import echo, terminal_width

if TYPE_CHECKING:
    from meshctl.cli.run_report import RunReport
    from meshctl.cli.view.progress import Reader
    from meshctl.cli.view.runlog import RunLog
    from meshctl.contract.cluster import Cluster
    from meshctl.engine.events import Event, Report
    from meshctl.host.clusterlock import locked
    from meshctl.host.ssh import SshHost
    from meshctl.operations.operation import Operation
    from meshctl.state import StateFolder
    from meshctl.topology import Topology

_OMITTING = frozenset({"add", "disk replace", "evacuate", "reboot", "replace", "restore", "shutdown", "upgrade"})
"""The commands that omit unused layers. `bootstrap` does that itself. Those that delete data never do."""


@dataclass(frozen=True)
class Job:
    """An operation to run, with its topology and command-line options."""

    command: str
    """The name of the command as the operator types it, such as "certs renew"."""
    topology: "Topology"
    options: Options
    operation: "Operation"
    arguments: str = ""
    """The arguments that followed the topology on the command line."""
    verdicts: tuple[str, str] | None = None
    """The summary headlines for success and failure. By default they report whether the cluster is healthy."""
    accept_new: bool = False
    """Whether unknown SSH host keys are accepted without asking."""
    some: bool = False
    """Whether the job may run when some hosts are unreachable."""
    wipe: frozenset[tuple[str, str]] = frozenset()
    """The disks that may be wiped, as (node, path) pairs."""
    watch: "tuple[Reader, ...]" = ()
    """Additional event handlers, which are called after each event is logged."""
    page: "RunReport | None" = None
    """The HTML page to write when the run has ended."""

    @property
    def slug(self) -> str:
        """The command name as it appears in the names of log files and JSON schemas."""
        return self.command.replace(" ", "-")

    @property
    def again(self) -> str:
        """The command line that resumes this job."""
        return self.options.line(self.command, self.topology, f"{self.arguments}{as_options(self.wipe)}")


def run(job: Job) -> int:
    """Run the job, print its result as text or JSON, and return the exit code."""
    import asyncio

    from meshctl.cli.view.report import as_json, not_started
    from meshctl.cli.view.runlog import RunLog
    from meshctl.errors import MeshctlError, single

    try:
        state = job.options.state(job.topology)
        state.ensure()
        _encrypt_ca_key(job, state)
        with RunLog.of(job.slug, state.runs, job.options.log_file) as log:
            report = asyncio.run(_converge(job, state, log))
    except MeshctlError as error:
        if job.options.json:
            emit_json(job.slug, {**not_started(single(error)), **job.operation.as_json()})
        if job.page:
            job.page.finish(not_started(single(error)), None)
        raise
    _show(job, report, log)
    if job.page:
        job.page.finish(as_json(report), log.files[0])
    return exit_code(report)


def exit_code(report: "Report") -> int:
    """Return the exit code for the report of a run."""
    if report.stopped:
        return report.stopped.exit_code
    if report.interrupted:
        return INTERRUPTED
    if report.refused:
        return REFUSED
    return 0 if report.ok else UNHEALTHY


@asynccontextmanager
async def inspect_cluster(
    options: Options, topology: "Topology", *, some: bool = False, wipe: frozenset[tuple[str, str]] = frozenset()
) -> "AsyncIterator[Cluster]":
    """Connect to the hosts and yield a read-only cluster. If `some` is true, unreachable hosts are skipped."""
    from meshctl.cli.reach import connect_for_job

    state = options.state(topology)
    state.ensure()
    async with connect_for_job(topology, options, state, accept_new=False, some=some) as hosts:
        yield read_only_cluster(topology, hosts, state, wipe)


def read_only_cluster(
    topology: "Topology",
    hosts: "Mapping[str, SshHost]",
    state: "StateFolder",
    wipe: frozenset[tuple[str, str]] = frozenset(),
) -> "Cluster":
    """Return a read-only view of the cluster, in which any attempt to change a host raises an error."""
    from meshctl.contract.cluster import Cluster
    from meshctl.host.views import ReadOnlyHost

    return Cluster(topology, {name: ReadOnlyHost(host) for name, host in hosts.items()}, state, wipe=wipe)


def _encrypt_ca_key(job: Job, state: "StateFolder") -> None:
    """Encrypt a plain-text CA key if the topology requires encryption and the job changes hosts."""
    from meshctl.pki.ca import protect

    for text in protect(state) if job.operation.changes else ():
        echo(text, err=True)


async def _converge(job: Job, state: "StateFolder", log: "RunLog") -> "Report":
    import asyncio

    from meshctl.cli import history
    from meshctl.cli.reach import connect_for_job
    from meshctl.cli.view.progress import progress, to_all
    from meshctl.contract.cluster import Cluster
    from meshctl.engine.discovery import discover, roles_of
    from meshctl.engine.unused import unused_roles
    from meshctl.host.holder import Holder
    from meshctl.operations.operation import Session

    began = Holder.here(log.files[0].stem)
    # Import the roles while the SSH logins are in progress.
    importing = asyncio.create_task(asyncio.to_thread(discover))
    echo(f"connecting to {counted(len(job.topology.nodes), 'host')}", err=True)
    async with connect_for_job(job.topology, job.options, state, accept_new=job.accept_new, some=job.some) as hosts:
        cluster = Cluster(job.topology, hosts, state, wipe=job.wipe)
        await importing
        events: list[Event] = []
        if report := await job.operation.look(replace(cluster, note=_note), events.append):
            await _replay_events(job, log, events)
            return report
        async with _cluster_lock(job, hosts, log) as lease, progress(job.options) as show:
            emit = to_all(log.take, *job.watch, show)
            roles = roles_of(job.topology)
            unused = await unused_roles(roles, cluster) if job.command in _OMITTING else frozenset()
            report = await job.operation.run(Session(cluster, roles, emit, hosts, lease, unused))
            if job.operation.recorded and (why := await history.record_run(hosts, job.command, began, report)):
                log.note("not_in_the_history", why=why)
    return replace(report, stopped=lease.lost) if lease else report


async def _replay_events(job: Job, log: "RunLog", events: "Sequence[Event]") -> None:
    """Log and display the events of a run that ended after its read-only checks."""
    from meshctl.cli.view.progress import progress, to_all

    async with progress(job.options) as show:
        emit = to_all(log.take, show)
        for event in events:
            emit(event)


@asynccontextmanager
async def _cluster_lock(job: Job, hosts: "Mapping[str, SshHost]", log: "RunLog") -> "AsyncIterator[locked | None]":
    """Hold the cluster lock if the job changes hosts. Read-only jobs take no lock."""
    if not job.operation.changes:
        yield None
        return
    from meshctl.host.clusterlock import locked
    from meshctl.host.holder import Holder

    holder = Holder.here(log.files[0].stem)
    async with locked(hosts, holder, say=lambda text: echo(text, err=True)) as lease:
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
    text = summarize(
        replace(report, wall_s=time.monotonic() - job.options.began),
        again=job.again,
        log=str(log.files[-1]),
        style=style,
        verdicts=job.verdicts,
        columns=terminal_width(sys.stdout),
    )
    click.echo(text, color=True)


def _note(text: str) -> None:
    """Print a note that is issued before the progress display starts."""
    echo(f"note: {text}", err=True)
