"""Debian's promtool evaluates the alerts that come from the hosts' examinations."""

import re
import subprocess
from dataclasses import replace

import pytest
import yaml

from meshctl.roles.monitoring import rules
from meshctl.topology.monitoring import Monitoring
from tests.lab.diagnosis.watchers import unpack
from tests.roles import golden

pytestmark = pytest.mark.lab

TOPOLOGY = replace(golden.topology("triangle"), monitoring=Monitoring())
DEFINITIONS = rules.alerts(TOPOLOGY)
ALWAYS, FIRST_HALF, SECOND_HALF = "2x40", "2x20 stale", "_x20 2x20"
"""The values of a confirmed fault in 20 minutes."""
AGE = 'meshctl_examination_age_seconds{instance="a"}'
INSTALLED = 'meshctl_examiner_installed{instance="a"}'
UP = {host: f'up{{job="meshctl", host="{host}"}}' for host in ("node1", "node2", "node3")}
EXAMINING = {AGE: "30x40", INSTALLED: "1x40", **dict.fromkeys(UP.values(), "1x40")}


def found(alert, **labels):
    labels = {"instance": "a", "alert": alert, "host": "node2", "evidence": "E", "fix": "F.", **labels}
    pairs = ", ".join(f'{name}="{value}"' for name, value in labels.items())
    return f"meshctl_examination_alert{{{pairs}}}"


def issue(name, **labels):
    return found(name, issue=name, **labels)


LOSSY = found("check-failed", layer="links", host="node1", evidence="9 %", fix="Replace it.")
CABLE_DOWN, OSD_DOWN = found("cable-down", cable="c"), found("osd-down", osd="osd.1")
CEPH_ANSWERS = 'meshctl_answers{subject="ceph", host="node1"}'
RUN = {"meshctl_locked": "1x40", 'meshctl_host_reserved{host="node2"}': "1x40"}
CASES = {
    "healthy": ({}, []),
    "an issue without an alert of its own": ({issue("lan-port-dead"): SECOND_HALF}, ["known-issue"]),
    "an issue of a package, beside another fault": (
        {issue("instance-hums"): SECOND_HALF, CABLE_DOWN: ALWAYS},
        ["known-issue", "cable-down"],
    ),
    "an issue with an alert of its own": ({issue("dns-stalls"): SECOND_HALF}, ["dns-stalls"]),
    "an issue whose effect has an alert": (
        {issue("other-routing-key"): ALWAYS, found("no-adjacency", cable="c"): ALWAYS},
        ["no-adjacency"],
    ),
    "the same issue without that effect": ({issue("other-routing-key"): ALWAYS}, ["known-issue"]),
    "a fault that is not confirmed": ({CABLE_DOWN: "1x40"}, []),
    "a fault that cannot be checked any more": ({CABLE_DOWN: "2x10 0x30"}, ["cable-down"]),
    "a fault that has ended": ({CABLE_DOWN: FIRST_HALF}, []),
    "a fault on a host that is cut off later": (
        {CABLE_DOWN: "2x36 0x4", AGE: "30x36 stale"},
        ["cable-down"],
    ),
    "a fault in a result that is stale": ({CABLE_DOWN: ALWAYS, AGE: "900x40"}, ["examination-overdue"]),
    "a firing alert whose result goes stale": (
        {CABLE_DOWN: ALWAYS, AGE: "0+30x40"},
        ["cable-down", "examination-overdue"],
    ),
    "an old copy on one host": (
        {issue("lan-port-dead", instance="b"): ALWAYS, AGE.replace('"a"', '"b"'): "900x40"},
        [],
    ),
    "the effects of a dead cable": (
        {
            CABLE_DOWN: ALWAYS,
            found("no-adjacency", cable="c"): ALWAYS,
            found("strand-down", cable="c", device="eth1"): ALWAYS,
        },
        ["cable-down"],
    ),
    "the effects of a lost host": (
        {UP["node2"]: "0x40", CABLE_DOWN: ALWAYS, OSD_DOWN: ALWAYS, found("data-unavailable"): ALWAYS},
        ["host-down", "data-unavailable"],
    ),
    "the last result before a host returned": ({UP["node2"]: "0x34 1x6", CABLE_DOWN: ALWAYS, OSD_DOWN: ALWAYS}, []),
    "an OSD that stays down after its host returned": ({UP["node2"]: "0x20 1x20", OSD_DOWN: ALWAYS}, ["osd-down"]),
    "a failed check": ({LOSSY: SECOND_HALF}, ["check-failed"]),
    "a failed check that an alert explains": ({LOSSY: SECOND_HALF, CABLE_DOWN: SECOND_HALF}, ["cable-down"]),
    "a failed check before another fault": ({LOSSY: ALWAYS, CABLE_DOWN: SECOND_HALF}, ["check-failed", "cable-down"]),
    "a failed check beside a guest's fault": (
        {LOSSY: SECOND_HALF, 'meshctl_instance_disk_full{name="web"}': "1x40"},
        ["check-failed", "instance-disk-full"],
    ),
    "a failed check just after an outage": ({LOSSY: "_x34 2x6", CABLE_DOWN: "2x33 stale"}, []),
    "no quorum": ({found("ceph-silent"): ALWAYS, CEPH_ANSWERS: "0x40"}, ["ceph-silent"]),
    "two elections": ({found("ceph-silent"): ALWAYS, CEPH_ANSWERS: "1x40"}, []),
    "a silent UPS": ({'meshctl_answers{subject="ups", host="node1"}': "0x40"}, ["daemon-silent"]),
    "a system disk without inodes": (
        {'meshctl_fault{issue="system-disk-full", host="node1", part="the system disk"}': "1x40"},
        ["system-disk-full"],
    ),
    "no result at all": ({AGE: "_x40"}, ["examination-overdue"]),
    "no examiner": ({AGE: "_x40", INSTALLED: "_x40"}, ["examiner-missing"]),
    "a run": ({**RUN, LOSSY: ALWAYS, CABLE_DOWN: ALWAYS, OSD_DOWN: ALWAYS}, []),
    "the OSD of another host during a run": ({**RUN, OSD_DOWN.replace("node2", "node3"): ALWAYS}, ["osd-down"]),
    "a pause for a run": ({**RUN, AGE: "0+30x40"}, []),
    "the last result of a run": ({"meshctl_locked": "1x38 0x2", found("flag-left-behind"): ALWAYS}, []),
}


@pytest.fixture(scope="module")
def evaluate(tmp_path_factory):
    directory = tmp_path_factory.mktemp("rules")
    promtool = unpack(directory, "promtool") / "promtool"
    (directory / "rules").write_text(yaml.safe_dump(rules.rules(DEFINITIONS, TOPOLOGY.nodes[0])))

    def run(series, **expected):
        samples = [{"series": name, "values": values} for name, values in (EXAMINING | series).items()]
        test = {"interval": "30s", "input_series": samples, **expected}
        tests = {"rule_files": ["rules"], "evaluation_interval": "30s", "tests": [test]}
        (directory / "tests").write_text(yaml.safe_dump(tests))
        argv = [promtool, "test", "rules", "tests"]
        done = subprocess.run(argv, cwd=directory, capture_output=True, text=True, check=False)
        return done.stdout + done.stderr if done.returncode else ""

    return run


@pytest.mark.parametrize("case", CASES)
def test_what_doctor_finds_sends_one_alert(evaluate, case):
    series, alerts = CASES[case]
    query = {
        "expr": 'count by (alertname) (ALERTS{alertstate="firing"})',
        "eval_time": "20m",
        "exp_samples": [{"labels": f'{{alertname="{alert}"}}', "value": 1} for alert in alerts],
    }
    assert not evaluate(series, promql_expr_test=[query])


def test_each_alert_from_examinations_fires_with_its_labels_and_the_words_of_doctor(evaluate):
    series, expected = {AGE: "30x80"}, []
    for name, alert in DEFINITIONS.items():
        if alert.get("select") != f'alert="{name}"' or name == "check-failed":
            continue
        labels = {label: f"{name} {label}" for label in re.findall(r"<(\w+)>", alert["summary"])}
        series[found(name, evidence=f"E of {name}", **labels)] = "2x80"
        texts = {
            "summary": alert["summary"],
            "risk": f"{alert['risk'].partition('{{')[0]} Evidence: E of {name}",
            "fix": f"F.\n{alert['fix'].rpartition('}}')[2]}",
        }
        texts = {key: re.sub(r"<(\w+)>", rf"{name} \1", text) for key, text in texts.items()}
        severity = "critical" if alert.get("critical") else "warning"
        firing = {"exp_labels": {**labels, "severity": severity}, "exp_annotations": texts}
        expected.append({"eval_time": "35m", "alertname": name, "exp_alerts": [firing]})
    assert len(expected) > 40
    assert not evaluate(series | dict.fromkeys(UP.values(), "1x80"), alert_rule_test=expected)


def test_the_alert_has_the_newest_words_of_doctor(evaluate):
    alert = {
        "exp_labels": {"layer": "links", "host": "node1", "severity": "warning"},
        "exp_annotations": {
            "summary": "the check of links fails on node1: 7 %",
            "risk": "The cluster is not healthy, and maintenance may be refused.",
            "fix": "Replace it.\nRun `meshctl doctor TOPOLOGY` for details. Run `meshctl why TOPOLOGY` to see what "
            "happened. TOPOLOGY is your topology file.",
        },
    }
    series = {LOSSY: FIRST_HALF, LOSSY.replace("9 %", "7 %"): "_x21 2x19"}
    expected = [{"eval_time": "10m30s", "alertname": "check-failed", "exp_alerts": [alert]}]
    assert not evaluate(series, alert_rule_test=expected)
