"""Run `status` until its report is as expected."""

import json
import time
from collections.abc import Callable
from typing import Any

from tests.lab.conftest import Lab

PATIENT = ("--timeout", "60")
"""The machine may be busy with other tests; what must not hang is asked with the default."""


def status(lab: Lab, *options: str) -> dict[str, Any]:
    done = lab.call("--output", "json", "status", lab.topology, *options)
    assert done.returncode in {0, 4}, done.stderr
    report: dict[str, Any] = json.loads(done.stdout)
    assert (done.returncode == 0) is (report["state"] == "healthy")
    return report


def until(lab: Lab, right: Callable[[dict[str, Any]], bool], seconds: float = 240) -> dict[str, Any]:
    deadline = time.monotonic() + seconds
    while not right(report := status(lab, *PATIENT)):
        assert time.monotonic() < deadline, report
    return report


def healthy(report: dict[str, Any]) -> bool:
    return bool(report["state"] == "healthy")


def layer(report: dict[str, Any], name: str) -> str:
    return f"{report['layers'][name]['state']}: {report['layers'][name]['detail']}"
