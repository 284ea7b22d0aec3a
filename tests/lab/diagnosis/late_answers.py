"""Examine a healthy cluster again and again, each time without some of its answers."""

import asyncio
import re
from dataclasses import replace
from functools import partial

from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from meshctl.cli.commands import doctor, status
from meshctl.condition.alerts import examined_alerts
from meshctl.condition.gather import examine
from meshctl.condition.prognosis import prognosis
from meshctl.condition.published import faults
from meshctl.contract.cluster import Cluster
from meshctl.errors import CommandTimeout, LoginStalledError
from meshctl.host.views import ReadOnlyHost, RememberingHost
from meshctl.operations.connection import probe_hosts
from meshctl.operations.operator import Operator
from meshctl.topology import load
from tests.lab.accepting import accepting
from tests.lab.conftest import ROOT
from tests.lab.guests import wait_for

PATIENCE = 120
_COUNT = re.compile(r"\b(\d+) of (\d+)\b")


class ForgetfulHost(ReadOnlyHost):
    """A host that repeats its first answers, and lets the questions in `late` time out."""

    def __init__(self, host):
        super().__init__(RememberingHost(host))
        self.asked, self.late = {}, frozenset()

    def _ask(self, *question):
        self.asked[self.name, *question] = None
        if (self.name, *question) in self.late:
            raise CommandTimeout(self.name, question[0], 5)

    async def query(self, argv, *, stdin=None, **options):
        self._ask(tuple(argv), stdin)
        return await super().query(argv, stdin=stdin, **options)

    async def differing(self, files):
        self._ask(("stat", *sorted(files)), None)
        return await super().differing(files)


def _lines(found):
    plain = {"style": lambda text, _colour: text, "columns": None}
    return [*status.lines(found, doctor="doctor", **plain), *doctor.lines(found, prognosis(found), **plain)]


def false_statements(found, truth):
    """Yield what an examination with missing answers says, although the complete one does not."""
    if found.state not in {"healthy", "unknown"}:
        yield found.headline
    yield from (str(fault) for fault in faults(found) if fault.issue != "late-host")
    yield from (str(alert) for alert in examined_alerts(found, examined_alerts(found)) if _is_alarm(alert))
    if prognosis(found).is_known and prognosis(found).hosts != prognosis(truth).hosts:
        yield str(prognosis(found))
    for role, report in found.conditions.items():
        if report.state != "unknown" and role in truth.conditions and report.detail != truth.conditions[role].detail:
            yield f"{role}: {report.detail}"
        parts = {part.state for part in report.nodes.values()}
        if report.problems or report.effect or not parts <= {"healthy", "unknown"}:
            yield f"{role}: {report}"
    true_counts = {count for line in _lines(truth) for count in _COUNT.findall(line)}
    yield from (line for line in _lines(found) if not true_counts.issuperset(_COUNT.findall(line)))
    late_findings = [finding.host for finding in found.findings]
    if len(late_findings) != len(set(late_findings)):
        yield f"a host has several findings: {late_findings}"


def _is_alarm(alert):
    return alert.sightings > 1 and alert.name not in {"daemon-silent", "check-failed"}


def check_late_answers(lab, examples):
    """Fail if a single late answer, a late login or a random set of late answers makes a line false."""
    topology, operator = load(ROOT / accepting(lab.topology)), Operator(lab=lab.name)
    state = operator.state(topology)
    connecting = probe_hosts(topology, operator, state, knock=30, login=PATIENCE)
    with asyncio.Runner() as runner:
        connected, errors = runner.run(connecting.__aenter__())
        try:
            assert errors == (), errors
            record = partial(_with_all_answers, runner, Cluster(topology, connected, state))
            _check_subsets(runner, wait_for("an examination without a late answer", record, 300), examples)
        finally:
            runner.run(connecting.__aexit__(None, None, None))


def _with_all_answers(runner, cluster):
    """Return a cluster whose hosts repeat their answers, or None if one of those was really late on a busy machine."""
    recorded = replace(cluster, hosts={name: ForgetfulHost(host) for name, host in cluster.hosts.items()})
    return None if runner.run(examine(recorded, {}, patience=PATIENCE)).state == "unknown" else recorded


def _check_subsets(runner, cluster, examples):
    def examine_without(answers, logins=()):
        for host in cluster.hosts.values():
            host.late = frozenset(answers)
        stalled = {name: LoginStalledError(name, "the login timed out") for name in logins}
        return runner.run(examine(cluster, stalled, patience=PATIENCE))

    truth = examine_without(())
    assert truth.state == "healthy", _lines(truth)
    questions = [question for host in cluster.hosts.values() for question in host.asked]

    @settings(max_examples=examples, deadline=None, database=None, suppress_health_check=list(HealthCheck))
    @given(st.sets(st.sampled_from(questions)), st.booleans(), st.sets(st.sampled_from(list(cluster.hosts))))
    def check(some, is_inverted, logins):
        found = examine_without(set(questions) - some if is_inverted else some, logins)
        lines = list(false_statements(found, truth))
        assert lines == [], lines

    alone = {str(one)[:200]: list(false_statements(examine_without([one]), truth)) for one in questions}
    wrong = {question: lines for question, lines in alone.items() if lines}
    assert wrong == {}, wrong
    check()
