"""Keep late replies out of the faults and the counts, and report each late host once."""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace

from meshctl.contract.condition import LATE, TOO_SLOW, Condition, Finding, KnownIssue, Part, State, is_late, late_hosts
from meshctl.contract.layers import title_of
from meshctl.errors import HostError

LATE_HOST = KnownIssue("late-host", "A host did not answer in time, so a part of the cluster's state is unknown.")

NOT_ASKED = Part(State.UNKNOWN, "")
"""The entry of a host that a check does not ask, because another host has used up the time."""

_LONG_WAIT = 30
"""The seconds after which a missing answer is not explained by load."""
_READ_LOG = "Read `journalctl -p warning -e` on that host."


def proves_fault(report: Condition) -> bool:
    """Return whether a report has a fault that an answer has shown."""
    return report.state is State.BROKEN or bool(next(_faults(report), ""))


def _faults(report: Condition) -> Iterator[str]:
    if report.effect:
        yield report.effect
    yield from (problem.what for problem in report.problems)
    yield from (finding.evidence for finding in report.findings if not finding.advisory)
    for name, part in report.nodes.items():
        if part.state in {State.DEGRADED, State.BROKEN}:
            yield f"{name}: {part.detail}"


def hosts_to_blame(report: Condition) -> frozenset[str]:
    """Return the hosts that were asked, and did not answer in time."""
    return late_hosts({name: part for name, part in report.nodes.items() if part != NOT_ASKED})


def excuse_unasked(report: Condition, unasked: Collection[str], slow: Collection[str]) -> Condition:
    """Move the blame from the `unasked` hosts to the `slow` ones, which have used up the time of the check."""
    faulty = {name for name, part in report.nodes.items() if part.state in {State.DEGRADED, State.BROKEN}}
    blamed = {name: LATE for name in slow if name not in faulty}
    excused = {name: NOT_ASKED for name in unasked if name in late_hosts(report.nodes)}
    if not blamed or not excused:
        return report
    return replace(report, nodes={**report.nodes, **excused, **blamed})


def without_partial_counts(report: Condition) -> Condition:
    """Replace a summary that lacks a late host. A count such as "4 of 6 adjacencies" would be read as a loss."""
    late = ", ".join(sorted(hosts_to_blame(report)))
    if not late or report.state is State.UNKNOWN:
        return report
    if not proves_fault(report):
        return replace(report, state=State.UNKNOWN, detail=TOO_SLOW)
    return replace(report, detail=f"{next(_faults(report), report.detail)}; {TOO_SLOW} from {late}")


def unknown_unless_faulty(report: Condition | None, late: Collection[str]) -> Condition:
    """Return the report of a role that has missed replies of the `late` hosts, even if the role ignored that."""
    if report and proves_fault(report):
        return report
    known = report or Condition(State.UNKNOWN, TOO_SLOW, unknown=TOO_SLOW)
    return replace(known, state=State.UNKNOWN, detail=TOO_SLOW, nodes={**known.nodes, **dict.fromkeys(late, LATE)})


def late_host_findings(
    source: str,
    conditions: Mapping[str, Condition],
    unreachable: Mapping[str, HostError],
    overload: str,
    waited: float,
) -> Iterator[Finding]:
    """Yield a finding for each host that is late without a known cause. The checks have `waited` so many seconds."""
    findings = [one for report in conditions.values() for one in report.findings if not one.advisory]
    if any(finding.root_cause for finding in findings):
        return
    wait = f"Run `meshctl doctor {source} --timeout {_LONG_WAIT}` to wait longer." if waited < _LONG_WAIT else ""
    for host, titles in sorted(_late_subjects(conditions).items()):
        evidence = f"{TOO_SLOW} about {', '.join(titles)}"
        hangs = f"If {host} is late then too, a daemon or a disk hangs." if wait else "A daemon or a disk hangs."
        fix = f"{overload} {wait}" if overload else f"{wait} {hangs} {_READ_LOG}"
        if (error := unreachable.get(host)) and is_late(error):
            evidence, fix = error.message, f"{wait} {error.advice}"
        yield LATE_HOST.on(host, evidence, fix.strip(), "uptime")


def _late_subjects(conditions: Mapping[str, Condition]) -> dict[str, list[str]]:
    """Return the subjects on which each host was late, except where the role's report gives a reason."""
    subjects: dict[str, list[str]] = {}
    for role, report in conditions.items():
        explained = {finding.host for finding in report.findings if not finding.advisory}
        explained |= {problem.host for problem in report.problems if problem.cause}
        for host in hosts_to_blame(report) - explained:
            titles = subjects.setdefault(host, [])
            if title_of(role) not in titles:
                titles.append(title_of(role))
    return subjects
