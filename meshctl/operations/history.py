"""Record finished runs in the history that is stored in the cluster."""

from collections.abc import Mapping

from meshctl.engine.events import Report
from meshctl.errors import HostError
from meshctl.host.base import Host
from meshctl.host.holder import Holder
from meshctl.roles.handover.history import Run, add_run


async def record_run(hosts: Mapping[str, Host], command: str, holder: Holder, report: Report) -> str:
    """Add a run to the cluster's history. Return an empty string on success, and the error message otherwise.

    The caller must hold the cluster lock. The history is stored in Ceph, so it is unavailable before Ceph is set up and
    while Ceph has no quorum. A run does not fail just because it cannot be recorded.
    """
    try:
        await add_run(next(iter(hosts.values())), entry(command, holder, report))
    except HostError as error:
        return str(error)
    return ""


def entry(command: str, holder: Holder, report: Report) -> Run:
    """Summarize a run as a history entry."""
    problems = [problem for result in report.results for problem in result.problems]
    messages = tuple(f"{problem.host}: {problem.what}" if problem.host else problem.what for problem in problems)
    by = f"{holder.who} on {holder.where}"
    ok, changed = report.ok and not report.interrupted, len(report.changes)
    return Run(holder.since, by, command, ok, changed, round(report.wall_s, 1), messages, holder.run)
