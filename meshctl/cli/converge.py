"""Run a job for a command, show its result, and return an exit code."""

import asyncio
import sys
import time
from dataclasses import dataclass, replace
from pathlib import Path

import click

from meshctl.cli.exits import INTERRUPTED, REFUSED, UNHEALTHY
from meshctl.cli.options import Options
from meshctl.cli.prompt.wiping import as_options
from meshctl.cli.run_report import RunReport
from meshctl.cli.view.output import coloured, emit_json
from meshctl.cli.view.summary import summarize
from meshctl.cli.view.wrapping import terminal_width
from meshctl.engine.events import Report
from meshctl.errors import MeshctlError, single
from meshctl.operations import job as jobs
from meshctl.operations.report import as_json, not_started


@dataclass(frozen=True)
class Job(jobs.Job):
    """A job with its command line and the way in which its result is shown."""

    options: Options
    arguments: str = ""
    """The arguments that followed the topology on the command line."""
    verdicts: tuple[str, str] | None = None
    """The summary headlines for success and failure. By default they report whether the cluster is healthy."""
    page: RunReport | None = None
    """The HTML page to write when the run has ended."""

    @property
    def again(self) -> str:
        """The command line that resumes this job."""
        return self.options.line(self.command, self.topology, f"{self.arguments}{as_options(self.wipe)}")


def run(job: Job) -> int:
    """Run the job, print its result as text or JSON, and return the exit code."""
    try:
        report, logs = asyncio.run(jobs.run_job(job))
    except MeshctlError as error:
        if job.options.json:
            emit_json(job.slug, {**not_started(single(error)), **job.operation.as_json()})
        if job.page:
            job.page.finish(not_started(single(error)), None)
        raise
    _show(job, report, logs[-1])
    if job.page:
        job.page.finish(as_json(report), logs[0])
    return exit_code(report)


def exit_code(report: Report) -> int:
    """Return the exit code for the report of a run."""
    if report.stopped:
        return report.stopped.exit_code
    if report.interrupted:
        return INTERRUPTED
    if report.refused:
        return REFUSED
    return 0 if report.ok else UNHEALTHY


def _show(job: Job, report: Report, log: Path) -> None:
    if job.options.json:
        emit_json(job.slug, {**as_json(report), **job.operation.as_json()})
        return
    text = summarize(
        replace(report, wall_s=time.monotonic() - job.options.began),
        again=job.again,
        log=str(log),
        style=coloured(sys.stdout),
        verdicts=job.verdicts,
        columns=terminal_width(sys.stdout),
    )
    click.echo(text, color=True)
