"""Add to the health reports why each silent daemon is silent."""

from collections.abc import Iterator, Mapping
from dataclasses import replace

from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import Condition, Finding, hosts_with_silent_daemon
from meshctl.contract.role import Problem
from meshctl.services.systemd.silence import Silence, read_silences, with_cause

Silences = Mapping[tuple[str, str], Silence]


async def add_causes(cluster: Cluster, conditions: Mapping[str, Condition]) -> dict[str, Condition]:
    """Return the reports with the causes that the hosts show. No host is asked unless a daemon is silent."""
    daemons = [
        (fault.host, fault.unit)
        for condition in conditions.values()
        for faults in (condition.problems, condition.findings, _unanswered(condition))
        for fault in faults
    ]
    silences = await read_silences(cluster, daemons)
    return {role: _with_causes(condition, silences) for role, condition in conditions.items()}


def _unanswered(condition: Condition) -> Iterator[Problem]:
    """Yield a problem for each running host on which the role's daemon has not answered, unless a finding says why."""
    explained = {finding.host for finding in condition.findings if not finding.advisory}
    name = condition.unit.removesuffix(".service")
    for host in hosts_with_silent_daemon(condition.nodes):
        if condition.unit and host not in explained:
            yield Problem(host, f"{name} does not answer", "", "", f"systemctl status {name}", unit=condition.unit)


def _with_causes(condition: Condition, silences: Silences) -> Condition:
    unanswered = [problem for problem in _unanswered(condition) if (problem.host, problem.unit) in silences]
    return replace(
        condition,
        problems=tuple(with_cause(problem, silences) for problem in (*unanswered, *condition.problems)),
        findings=tuple(_finding_with_cause(finding, silences) for finding in condition.findings),
    )


def _finding_with_cause(finding: Finding, silences: Silences) -> Finding:
    silence = silences.get((finding.host, finding.unit))
    if silence is None:
        return finding
    if silence.advice:
        return replace(finding, evidence=f"{finding.evidence}, because {silence.cause}", fix=silence.advice)
    if silence.errors:
        return replace(finding, evidence=f"{finding.evidence}. Its log ends with: {' / '.join(silence.errors)}")
    return finding
