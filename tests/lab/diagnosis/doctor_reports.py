"""Run `doctor` until its report is as expected."""

import json
import time
from collections.abc import Callable
from typing import Any

from tests.lab.conftest import Lab

PATIENCE = "60"
"""Seconds; the machine may be busy with other tests."""


def doctor(lab: Lab) -> dict[str, Any]:
    done = lab.call("--output", "json", "doctor", lab.topology, "--timeout", PATIENCE)
    assert done.returncode in {0, 4}, done.stderr
    report: dict[str, Any] = json.loads(done.stdout)
    return report


def until(lab: Lab, right: Callable[[dict[str, Any]], bool], seconds: float = 120) -> dict[str, Any]:
    """Ask again until the report is right: daemons need a moment to notice."""
    deadline = time.monotonic() + seconds
    while not right(report := doctor(lab)):
        assert time.monotonic() < deadline, json.dumps(report, indent=1)
    return report


def healthy(report: dict[str, Any]) -> bool:
    return bool(report["state"] == "healthy" and not report["issues"] and not report["problems"])
