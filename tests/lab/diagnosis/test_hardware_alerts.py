"""The lab has no sensors, so Debian's promtool evaluates the rules on samples such as the node exporter's."""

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

TEMPERATURE, LIMIT, FAN = "node_hwmon_temp_celsius", "node_hwmon_temp_crit_celsius", "node_hwmon_fan_rpm"
ACTIVE, REQUIRED, ERRORS = (
    'node_md_disks{state="active"}',
    "node_md_disks_required",
    "node_edac_correctable_errors_total",
)
CASES = [
    ("too-hot", {TEMPERATURE: "98x400", LIMIT: "100x400"}),
    (None, {TEMPERATURE: "80x400", LIMIT: "100x400"}),
    (None, {TEMPERATURE: "40x400", LIMIT: "0x400"}),
    ("fan-stopped", {FAN: "900x390 0x10"}),
    (None, {FAN: "0x400"}),
    (None, {FAN: "900x9 0x9 " * 20}),
    ("raid-degraded", {ACTIVE: "1x400", REQUIRED: "2x400"}),
    (None, {ACTIVE: "2x400", REQUIRED: "2x400"}),
    ("memory-errors", {ERRORS: "0+1x400"}),
    (None, {ERRORS: "0x390 1x10"}),
]


def case(alert, series):
    expected = [{"labels": f'{{alertname="{alert}"}}', "value": 1}] if alert else []
    query = {
        "expr": 'count by (alertname) (ALERTS{alertstate="firing"})',
        "eval_time": "1995m",
        "exp_samples": expected,
    }
    samples = [{"series": name, "values": values} for name, values in series.items()]
    return {"interval": "5m", "input_series": samples, "promql_expr_test": [query]}


def test_faults_alert_and_their_harmless_likes_do_not(tmp_path):
    for package in fetch(asyncio.run(ensure("full", print)) / "rootfs", tmp_path / "apt", "promtool"):
        subprocess.run(["dpkg-deb", "-x", package, tmp_path], check=True)
    topology = replace(golden.topology("triangle"), monitoring=Monitoring())
    alerts = {name: rules.alerts(topology)[name] for name, _ in CASES if name}
    (tmp_path / "rules").write_text(yaml.safe_dump(rules.rules(alerts, topology.nodes[0])))
    tests = {"rule_files": ["rules"], "evaluation_interval": "5m", "tests": [case(*one) for one in CASES]}
    (tmp_path / "tests").write_text(yaml.safe_dump(tests))
    argv = ["usr/bin/promtool", "test", "rules", "tests"]
    done = subprocess.run(argv, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
