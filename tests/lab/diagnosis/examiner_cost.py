"""Measure the CPU time that examinations cost each host, without a login, which would be counted."""

import time
from pathlib import Path

from meshctl.agent.examination import FILE, UNIT
from meshctl.lab.hosts.cgroups import host_cgroup
from tests.lab.guests import wait_for
from tests.lab.healing.outages import NODES

CGROUPS = (f"system.slice/{UNIT}", "system.slice/system-meshctl\\x2dssh.slice", "user.slice")
"""The control groups of the examiner, and of its commands without and with a session of systemd-logind."""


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
    process = (host_cgroup(lab.name, "node2") / "payload/init.scope/cgroup.procs").read_text().split()[0]
    file = Path(f"/proc/{process}/root{FILE}")
    before = file.stat().st_mtime
    wait_for("a new result", lambda: file.stat().st_mtime != before, 240)
