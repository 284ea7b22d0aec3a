"""Debian's promtool evaluates the alerts that come from the hosts' examinations."""

import subprocess
from dataclasses import replace

import pytest
import yaml

from meshctl.roles.monitoring import rules
from meshctl.topology.monitoring import Monitoring
from tests.lab.diagnosis.watchers import unpack
from tests.roles import golden

pytestmark = [pytest.mark.lab, pytest.mark.long]

TOPOLOGY = replace(golden.topology("triangle"), monitoring=Monitoring())
ALWAYS, FIRST_HALF, SECOND_HALF = "1x40", "1x20 stale", "_x20 1x20"
"""The values of a series in 20 minutes."""
AGE = 'meshctl_examination_age_seconds{instance="a"}'
EXAMINING = {AGE: "30x40", 'meshctl_examiner_installed{instance="a"}': ALWAYS}
LOSSY = 'meshctl_examination_failed_check{instance="a", layer="links", host="node1", evidence="9 %", fix="Replace it."}'
CABLE_DOWN = 'meshctl_link_up{cable="c"}'


def issue(name, instance="a"):
    return f'meshctl_examination_issue{{instance="{instance}", issue="{name}", host="node2", evidence="E", fix="F."}}'


CASES = {
    "healthy": ({}, []),
    "an issue without an alert of its own": ({issue("lan-port-dead"): SECOND_HALF}, ["known-issue"]),
    "an issue of a package, beside another fault": (
        {issue("instance-hums"): SECOND_HALF, CABLE_DOWN: "0x40"},
        ["known-issue", "cable-down"],
    ),
    "an issue that its own alert misses": ({issue("dns-stalls"): SECOND_HALF}, ["known-issue"]),
    "an issue that its own alert reports": (
        {
            issue("stopped-osd"): ALWAYS,
            'meshctl_ceph_osd_up{host="node2", osd="osd.1"}': "0x40",
            'up{job="meshctl", host="node2"}': ALWAYS,
            'up{job="meshctl", host="node1"}': ALWAYS,
        },
        ["osd-down"],
    ),
    "an issue that a tenant can cause": ({issue("instance-not-running"): ALWAYS}, []),
    "an old copy on one host": ({issue("lan-port-dead", "b"): ALWAYS, AGE.replace('"a"', '"b"'): "900x40"}, []),
    "a failed check": ({LOSSY: SECOND_HALF}, ["check-failed"]),
    "a failed check that an alert explains": ({LOSSY: SECOND_HALF, CABLE_DOWN: "0x40"}, ["cable-down"]),
    "a failed check before another fault": ({LOSSY: ALWAYS, CABLE_DOWN: "1x20 0x20"}, ["check-failed", "cable-down"]),
    "a failed check beside a guest's fault": (
        {LOSSY: SECOND_HALF, 'meshctl_instance_disk_full{name="web"}': ALWAYS},
        ["check-failed", "instance-disk-full"],
    ),
    "a failed check just after an outage": ({LOSSY: "_x34 1x6", CABLE_DOWN: "0x33 1x7"}, []),
    "the recovery of Ceph": ({LOSSY.replace("links", "ceph_health"): ALWAYS}, []),
    "an overdue examination": ({AGE: "0+30x40"}, ["examination-overdue"]),
    "no result at all": ({AGE: "_x40"}, ["examination-overdue"]),
    "no examiner": (dict.fromkeys(EXAMINING, "_x40"), []),
    "a run": ({AGE: "0+30x40", LOSSY: ALWAYS, "meshctl_locked": ALWAYS}, []),
}


@pytest.fixture(scope="module")
def evaluate(tmp_path_factory):
    directory = tmp_path_factory.mktemp("rules")
    promtool = unpack(directory, "promtool") / "promtool"
    (directory / "rules").write_text(yaml.safe_dump(rules.rules(rules.alerts(TOPOLOGY), TOPOLOGY.nodes[0])))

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


def test_the_alert_has_the_newest_words_of_doctor(evaluate):
    alert = {
        "exp_labels": {"layer": "links", "host": "node1", "severity": "warning"},
        "exp_annotations": {
            "summary": "the check of links fails on node1: 7 %",
            "risk": "The cluster is not healthy, and maintenance may be refused.",
            "fix": "Replace it. Run `meshctl doctor TOPOLOGY` for details. Run `meshctl why TOPOLOGY` to see what "
            "happened. TOPOLOGY is your topology file.",
        },
    }
    series = {LOSSY: FIRST_HALF, LOSSY.replace("9 %", "7 %"): "_x21 1x19"}
    expected = [{"eval_time": "10m30s", "alertname": "check-failed", "exp_alerts": [alert]}]
    assert not evaluate(series, alert_rule_test=expected)
