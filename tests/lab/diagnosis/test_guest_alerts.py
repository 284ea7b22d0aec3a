"""Debian's promtool evaluates all rules, to show that no alert about one guest hides an alert about the cluster."""

import asyncio
import subprocess
from dataclasses import replace

import pytest
import yaml

from meshctl.lab.image.build import ensure
from meshctl.roles.monitoring import rules
from meshctl.topology.monitoring import Monitoring
from tests.lab.fetched import fetch
from tests.roles import golden

pytestmark = pytest.mark.lab

STALL = 'meshctl_fault{host="node1", issue="writes-stalled", part="incus"}'
FAILED_DAEMON = 'meshctl_fault{host="node1", issue="daemon-failed", part="chrony"}'
EXAMINED = {"series": 'meshctl_examination_age_seconds{instance="a"}', "values": "30x20"}


def found(alert, labels='name="web", host="triangle"'):
    return f'meshctl_examination_alert{{instance="a", alert="{alert}", {labels}}}'


ABOUT_GUESTS = ("crashed-instance-down", "instance-not-started", "instance-not-running", "tenant-instance-down")
CASES = [
    *(([STALL, found(alert)], ["writes-stalled", alert]) for alert in ABOUT_GUESTS),
    ([STALL, 'meshctl_fault{issue="address-conflict", part="192.0.2.9"}'], ["writes-stalled", "address-conflict"]),
    ([STALL, found("paused-ceph", 'host="triangle"')], ["paused-ceph"]),
    ([FAILED_DAEMON, found("memory-shortfall", 'host="node1"')], ["daemon-failed", "memory-shortfall"]),
    ([FAILED_DAEMON, found("daemon-silent", 'host="node1", subject="ovn"')], ["daemon-silent"]),
]


def case(series, alerts):
    """Return the test in which the last series has existed for ten minutes when the first one appears."""
    fault, older = series
    samples = [{"series": fault, "values": "_x10 1x10"}, {"series": older, "values": "2x20"}, EXAMINED]
    query = {
        "expr": 'count by (alertname) (ALERTS{alertstate="firing"})',
        "eval_time": "19m",
        "exp_samples": [{"labels": f'{{alertname="{alert}"}}', "value": 1} for alert in alerts],
    }
    return {"interval": "1m", "input_series": samples, "promql_expr_test": [query]}


def evaluate(promtool, directory):
    topology = replace(golden.topology("triangle"), monitoring=Monitoring())
    (directory / "rules").write_text(yaml.safe_dump(rules.rules(rules.alerts(topology), topology.nodes[0])))
    tests = {"rule_files": ["rules"], "evaluation_interval": "1m", "tests": [case(*one) for one in CASES]}
    (directory / "tests").write_text(yaml.safe_dump(tests))
    argv = [promtool, "test", "rules", "tests"]
    return subprocess.run(argv, cwd=directory, capture_output=True, text=True, check=False)


def test_an_alert_about_a_guest_hides_none_about_the_cluster(tmp_path):
    for package in fetch(asyncio.run(ensure("full", print)) / "rootfs", tmp_path / "apt", "promtool"):
        subprocess.run(["dpkg-deb", "-x", package, tmp_path], check=True)
    done = evaluate(tmp_path / "usr/bin/promtool", tmp_path)
    assert done.returncode == 0, done.stdout + done.stderr
