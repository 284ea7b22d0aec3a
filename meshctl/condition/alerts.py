"""Derive the alerts from an examination and the one before it.

An alert begins when two examinations in a row have found its fault, and ends when two in a row have not. An examination
that could not check the part does not count, so a second fault does not resolve the alert of the first.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from pydantic import BaseModel

from meshctl.agent.examination import CONFIRMED
from meshctl.condition.gather import Examination
from meshctl.condition.prognosis import problems_by_cause
from meshctl.contract.alert import Alert
from meshctl.contract.condition import Condition, State, late_hosts, silence_alerts
from meshctl.contract.role import Problem
from meshctl.engine.discovery import all_needs, discover

LOGIN_ADVICE = (
    "If the host runs, check `systemctl status meshctl-ssh.socket` on it, and run `meshctl bootstrap TOPOLOGY`."
)
_DAEMON_ROLES = ("frr", "ovn", "incus")
"""The roles whose alert is `daemon-silent` if they are broken on a host, unless their report has other alerts."""
_SILENCE_ALERTS = frozenset({"daemon-silent", "ceph-silent"})


class ExaminedAlert(BaseModel, frozen=True):
    """An alert with the words that `doctor` has for its fault."""

    name: str
    labels: dict[str, str]
    layer: str
    """The name of the role. The published file and the alerts' labels call it a layer."""
    evidence: str
    fix: str
    sightings: int
    """The number of examinations in a row that have found the fault, up to `CONFIRMED`. It is 0 if this one has not."""

    @property
    def identity(self) -> tuple[str, frozenset[tuple[str, str]]]:
        return self.name, frozenset(self.labels.items())


def examined_alerts(found: Examination, previous: Sequence[ExaminedAlert] = ()) -> tuple[ExaminedAlert, ...]:
    """Return the alerts whose faults the examination has found, followed by the previous ones that have not ended."""
    seen_before = {alert.identity for alert in previous if alert.sightings}
    alerts = {}
    for alert, is_cause in _sightings(found):
        if alert.identity not in alerts:
            is_confirmed = is_cause and found.has_majority and alert.identity in seen_before
            alerts[alert.identity] = alert.model_copy(update={"sightings": CONFIRMED}) if is_confirmed else alert
    for alert in previous:
        if alert.identity not in alerts and (alert.sightings or not _was_checked(found, alert)):
            alerts[alert.identity] = alert.model_copy(update={"sightings": 0})
    return tuple(alerts.values())


def _sightings(found: Examination) -> Iterator[tuple[ExaminedAlert, bool]]:
    """Yield the alert of each fault, and whether it may begin. That of a mere consequence may only go on."""
    for role, condition in found.conditions.items():
        for alert in _own_alerts(role, condition):
            yield alert, _may_begin(found, condition, alert)
    for name, error in found.down.items():
        yield _failed_check("ssh", name, error.message, LOGIN_ADVICE), True
    unhealthy = {role: report for role, report in found.conditions.items() if report.state is not State.HEALTHY}
    causes, consequences = problems_by_cause(replace(found, conditions=unhealthy))
    for problems, is_cause in ((causes, True), (consequences, False)):
        for role, problem in problems:
            if not problem.alerts and not _is_health_check_of_ceph(role, unhealthy[role]):
                host = problem.host or found.topology.cluster
                yield _failed_check(role, host, _evidence(problem), problem.advice), is_cause
    for finding in found.late_findings:
        yield _failed_check("replies", finding.host, finding.evidence, finding.fix), not causes
    for role, condition in unhealthy.items():
        if _is_broken_without_fault(condition):
            yield _failed_check(role, found.topology.cluster, condition.detail, ""), not causes


def _may_begin(found: Examination, condition: Condition, alert: ExaminedAlert) -> bool:
    """Return whether a role's alert may begin. Silence counts only if the instances suffer, or the host is not busy."""
    if condition.state is not State.UNKNOWN or alert.name not in _SILENCE_ALERTS or found.effect:
        return True
    return alert.name == "daemon-silent" and alert.labels["host"] not in found.busy_hosts


def _own_alerts(role: str, condition: Condition) -> Iterator[ExaminedAlert]:
    """Yield the alerts that a role names, with the most precise description of a fault first.

    A finding that names no alert raises the one with the name of its issue, unless it is only a note.
    """
    for finding in condition.findings:
        alerts = finding.alerts
        if not alerts and not finding.advisory:
            alerts = (Alert(finding.issue, {"issue": finding.issue, "host": finding.host}),)
        for alert in alerts:
            yield _first_sighting(alert, role, finding.evidence, finding.fix)
    for problem in condition.problems:
        for alert in problem.alerts:
            yield _first_sighting(alert, role, _evidence(problem), problem.advice)
    for alert in condition.alerts or _silent_daemons(role, condition):
        yield _first_sighting(alert, role, *_diagnosis(condition, alert.labels.get("host", "")))


def _silent_daemons(role: str, condition: Condition) -> tuple[Alert, ...]:
    return silence_alerts(role, condition.nodes) if role in _DAEMON_ROLES else ()


def _diagnosis(condition: Condition, host: str) -> tuple[str, str]:
    """Return the evidence and the advice that a report has for a silent daemon, or else for the host or the role."""
    for problem in condition.problems:
        if problem.unit and problem.host == host:
            return _evidence(problem), problem.advice
    part = condition.nodes.get(host)
    return part.detail if part and part.detail else condition.detail, ""


def _is_health_check_of_ceph(role: str, condition: Condition) -> bool:
    """Return whether the role's problems are Ceph's own checks. Those without an alert need none."""
    return role == "ceph_health" and not condition.unknown


def _is_broken_without_fault(condition: Condition) -> bool:
    """Return whether a role's state is unknown although its report blames neither a fault nor a host."""
    is_explained = bool(condition.problems or condition.alerts or condition.nodes)
    return condition.state in {State.BROKEN, State.UNKNOWN} and bool(condition.unknown) and not is_explained


def _failed_check(role: str, host: str, evidence: str, fix: str) -> ExaminedAlert:
    return _first_sighting(Alert("check-failed", {"layer": role, "host": host}), role, evidence, fix)


def _first_sighting(alert: Alert, role: str, evidence: str, fix: str) -> ExaminedAlert:
    labels = dict(alert.labels)
    return ExaminedAlert(name=alert.name, labels=labels, layer=role, evidence=evidence, fix=fix, sightings=1)


def _evidence(problem: Problem) -> str:
    what = f"{problem.what} on {problem.host}" if problem.unit else problem.what
    return f"{what}: {problem.seen}" if problem.seen else what


def _was_checked(found: Examination, alert: ExaminedAlert) -> bool:
    """Return whether the examination would have found the alert's fault."""
    host = alert.labels.get("host", "")
    if not found.has_majority or host in found.unreachable:
        return False
    roles = discover()
    needs = all_needs(alert.layer, roles) if alert.layer in roles else frozenset()
    lower_states = {found.conditions[name].state for name in needs & found.conditions.keys() if roles[name].carries}
    if (report := found.conditions.get(alert.layer)) is None:  # The role's gate has passed, or was skipped.
        return lower_states <= {State.HEALTHY}
    is_silent_on_host = host in report.nodes and report.nodes[host].state is State.BROKEN
    is_blind = bool(lower_states & {State.BROKEN, State.UNKNOWN})
    return not (report.unknown or late_hosts(report.nodes) or is_silent_on_host or is_blind)
