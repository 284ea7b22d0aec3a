"""An alert begins and ends after two examinations, and outlasts those that could not check its part."""

import ast
import re
from dataclasses import replace

import pytest

from meshctl.condition.alerts import examined_alerts
from meshctl.condition.gather import Examination, known_issues
from meshctl.contract.alert import Alert
from meshctl.contract.condition import TOO_SLOW, UNREACHABLE, Condition, Finding, Part, State, no_answer, silence_alerts
from meshctl.contract.role import Problem
from meshctl.errors import ConnectError
from meshctl.roles.ceph_health import checks
from meshctl.roles.ceph_health.status import condition_from_state
from meshctl.roles.monitoring import rules
from tests.lab.conftest import ROOT
from tests.roles.ceph_health.healthy_ceph import healthy
from tests.unit.cli.conditions import LOCKED, TRIANGLE

DISK = Finding("failing-disk", "node2", "E", "F").with_alert("failing-disk", disk="/dev/sdb", host="node2")
HEALTHY = Condition(State.HEALTHY, "")
FAILING = replace(HEALTHY, findings=(DISK,))
NO_QUORUM = Condition(State.BROKEN, "no quorum", unknown="no quorum")
FAILED_GATE = Condition(State.DEGRADED, "", problems=(Problem("node1", "it is wrong", "", ""),))
DEFINITIONS = rules.alerts(TRIANGLE)


def examination(*away, **conditions):
    return Examination(TRIANGLE, conditions, {name: ConnectError(name, "it is off") for name in away})


def sightings(name, *examinations):
    """Return the alert's value after each examination, or None where the result lacks it."""
    alerts, values = (), []
    for found in examinations:
        alerts = examined_alerts(found, alerts)
        values.append(next((alert.sightings for alert in alerts if alert.name == name), None))
    return values


def names(found):
    return [(alert.name, *alert.labels.values()) for alert in examined_alerts(found)]


def test_an_alert_is_confirmed_by_the_second_examination_and_ends_with_the_second_without_it():
    faulty, healthy = examination(ceph_health=FAILING), examination(ceph_health=HEALTHY)
    order = (faulty, faulty, faulty, healthy, faulty, healthy, healthy)
    assert sightings("failing-disk", *order) == [1, 2, 2, 0, 1, 0, None]


@pytest.mark.parametrize(
    "blind",
    [
        examination("node2", ceph_health=HEALTHY),
        examination("node1", "node3", ceph_health=HEALTHY),
        examination(ceph_health=NO_QUORUM),
        examination(ceph_health=replace(HEALTHY, nodes={"node1": Part(State.UNKNOWN, TOO_SLOW)})),
        examination(ceph_health=replace(HEALTHY, nodes={"node2": Part(State.BROKEN, "an error")})),
        examination(ceph_health=HEALTHY, ceph_mon=Condition(State.BROKEN, "")),
        examination(ceph_mon=Condition(State.DEGRADED, "")),
    ],
)
def test_an_examination_that_could_not_check_the_part_does_not_end_its_alert(blind):
    order = (examination(ceph_health=FAILING), blind, blind, blind, examination(ceph_health=HEALTHY))
    assert sightings("failing-disk", *order) == [1, 0, 0, 0, None]


def test_an_alert_ends_while_another_host_is_down():
    repaired = examination("node3", ceph_health=HEALTHY, ceph_mon=Condition(State.DEGRADED, ""))
    assert sightings("failing-disk", examination(ceph_health=FAILING), repaired, repaired) == [1, 0, None]


def test_a_minority_confirms_nothing():
    isolated = examination("node1", "node3", ceph_health=FAILING)
    assert sightings("failing-disk", isolated, isolated) == [1, 1]


def test_a_failed_check_is_not_confirmed_above_a_failed_layer_but_above_a_mere_warning():
    dead_cable = Problem("node1", "no answer", "", "").with_alert("cable-down", cable="c")
    consequence = examination(links=Condition(State.DEGRADED, "", problems=(dead_cable,)), incus=FAILED_GATE)
    assert sightings("check-failed", consequence, consequence) == [1, 1]
    cause = examination(ceph_mon=replace(FAILED_GATE, state=State.HEALTHY), healing=FAILED_GATE)
    assert names(cause) == [("check-failed", "healing", "node1")]
    assert sightings("check-failed", cause, cause) == [1, 2]


def test_a_run_such_as_a_backup_hides_no_fault():
    assert ("flag-left-behind", "flag-left-behind", "node1") in names(LOCKED)


def test_a_daemon_is_silent_only_on_a_host_that_answers():
    parts = {"node2": Part(State.UNKNOWN, TOO_SLOW), "node3": Part(State.BROKEN, UNREACHABLE)}
    found = names(examination("node3", incus=Condition(State.DEGRADED, "", parts)))
    assert [alert for alert in found if alert[0] == "daemon-silent"] == [("daemon-silent", "incus", "node2")]


def test_a_layer_that_names_its_silent_daemon_spares_the_hosts_that_only_waited_for_it():
    late = Part(State.UNKNOWN, TOO_SLOW)
    report = no_answer(dict.fromkeys(["node1", "node2", "node3"], late))
    found = examination(incus=replace(report, alerts=silence_alerts("incus", {"node3": late})))
    assert [alert for alert in names(found) if alert[0] == "daemon-silent"] == [("daemon-silent", "incus", "node3")]


def test_a_layer_whose_state_is_unknown_for_no_reason_is_a_failed_check():
    assert names(examination(ceph_health=NO_QUORUM)) == [("check-failed", "ceph_health", "triangle")]
    assert names(examination(ceph_health=replace(NO_QUORUM, alerts=(Alert("ceph-silent"),)))) == [("ceph-silent",)]


@pytest.mark.parametrize(
    ("check", "alerts"),
    [
        ("MON_DOWN", [("monitor-down",)]),
        ("MON_CLOCK_SKEW", [("clock-skew",)]),
        ("PG_AVAILABILITY", [("data-unavailable",)]),
        *((check, [("full-osd",)]) for check in ("OSD_NEARFULL", "POOL_BACKFILLFULL")),
        *((check, [("ceph-full",)]) for check in ("OSD_FULL", "POOL_FULL")),
        ("OSDMAP_FLAGS", [("flag-left-behind",)]),
        *((check, [("ceph-warning", check)]) for check in ("DEVICE_HEALTH", "SLOW_OPS", "A_NEW_CHECK")),
        *((check, []) for check in ("PG_DEGRADED", "OSD_SLOW_PING_TIME_BACK", "AUTH_INSECURE_KEYS_ALLOWED")),
    ],
)
def test_each_health_check_of_ceph_has_its_alert(check, alerts):
    status = replace(healthy().status, health="HEALTH_WARN", checks={check: "words"})
    assert names(examination(ceph_health=condition_from_state(TRIANGLE, replace(healthy(), status=status)))) == alerts


@pytest.mark.parametrize(("bypassed", "alerts"), [((), [("osd-down", "osd.0", "node3")]), (["osd.0"], [])])
def test_an_osd_that_is_down_without_a_diagnosis_has_an_alert_unless_it_is_bypassed(bypassed, alerts):
    osds = replace(healthy().osds, up=healthy().osds.up - {0})
    report = condition_from_state(TRIANGLE, replace(healthy(), osds=osds, bypassed=frozenset(bypassed)))
    assert names(examination(ceph_health=report)) == alerts


def named_in_source():
    """Yield the name and the labels of each alert that a fault in the source raises by a literal or a known issue."""
    for path in (*ROOT.glob("roles/**/*.py"), *ROOT.glob("meshctl/services/**/*.py")):
        if "with_alert(" not in (text := path.read_text()):
            continue
        issues = dict(re.findall(r'^(\w+) = KnownIssue\(\s*"([\w-]+)"', text, re.MULTILINE))
        for call in ast.walk(ast.parse(text)):
            if isinstance(call, ast.Call) and getattr(call.func, "attr", "") == "with_alert":
                for node in ast.walk(call.args[0]):
                    if isinstance(node, ast.Constant):
                        yield node.value, {keyword.arg for keyword in call.keywords}
                    elif isinstance(node, ast.Name) and node.id in issues:
                        yield issues[node.id], {keyword.arg for keyword in call.keywords}


def labels_of(name):
    return set(re.findall(r"<(\w+)>", DEFINITIONS[name]["summary"]))


def test_the_faults_and_the_rules_agree_on_names_and_labels():
    sources = dict.fromkeys(known_issues(), frozenset({"issue", "host"}))
    sources |= dict.fromkeys(
        ["instance-not-started", "instance-not-running", "crashed-instance-down"], frozenset({"name"})
    )
    sources |= {"check-failed": {"layer", "host"}, "ceph-silent": set()}
    sources |= {alert.name: set(alert.labels) for check in ("MON_DOWN", "SLOW_OPS") for alert in checks.alerts(check)}
    for name, labels in named_in_source():
        assert "select" in DEFINITIONS[name]
        assert labels_of(name) <= labels, name
        sources[name] = labels
    for name, alert in DEFINITIONS.items():
        assert "select" not in alert or labels_of(name) <= sources[name], name
