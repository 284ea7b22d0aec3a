"""Read the result of the last examination and its cost from outside, because a login would count as CPU time."""

import time
from pathlib import Path

from meshctl.agent.examination import FILE, UNIT
from meshctl.condition.published import Published
from meshctl.lab.hosts.cgroups import host_cgroup
from tests.lab.guests import wait_for
from tests.lab.steps import NODES

CGROUPS = (f"system.slice/{UNIT}", "system.slice/system-meshctl\\x2dssh.slice", "user.slice")
"""The control groups of the examiner, and of its commands without and with a session of systemd-logind."""


def _result_file(lab, node):
    process = (host_cgroup(lab.name, node) / "payload/init.scope/cgroup.procs").read_text().split()[0]
    return Path(f"/proc/{process}/root{FILE}")


def result(lab, node):
    """Return a host's copy of the result, or None."""
    file = _result_file(lab, node)
    return Published.model_validate_json(file.read_bytes()) if file.exists() else None


def cpu_shares(lab, examinations=1):
    """Return each host's share of a core in percent, from one result until so many more have arrived."""
    _wait_for_result(lab)
    began, before = time.monotonic(), [_cpu_seconds(lab, node) for node in NODES]
    for _ in range(examinations):
        _wait_for_result(lab)
    seconds = time.monotonic() - began
    return [
        round(100 * (_cpu_seconds(lab, node) - used) / seconds, 2) for node, used in zip(NODES, before, strict=True)
    ]


def _cpu_seconds(lab, node):
    files = [host_cgroup(lab.name, node) / "payload" / group / "cpu.stat" for group in CGROUPS]
    return sum(int(file.read_text().split()[1]) for file in files if file.exists()) / 1e6


def _wait_for_result(lab):
    file = _result_file(lab, "node2")
    before = file.stat().st_mtime
    wait_for("a new result", lambda: file.stat().st_mtime != before, 240)
