"""Reboot hosts under load, and inspect what a reboot leaves behind."""

import json
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from tests.lab.conftest import ROOT, Lab
from tests.lab.load import NODES, Load

CEPH = ("ceph", "--connect-timeout", "20", "-f", "json")


@contextmanager
def working(lab: Lab) -> Iterator[Load]:
    load = Load.on(lab)
    try:
        load.start()
        yield load
    finally:
        load.stop()


def reboot(lab: Lab, *options: str) -> dict[str, Any]:
    report: dict[str, Any] = json.loads(lab.ok("-o", "json", "reboot", lab.topology, "--yes", *options, timeout=1500))
    return report


@contextmanager
def process(lab: Lab, *arguments: str) -> Iterator[subprocess.Popen[bytes]]:
    command = [sys.executable, "-m", "meshctl", f"--lab={lab.name}", *arguments]
    run = subprocess.Popen(command, cwd=ROOT, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    try:
        yield run
    finally:
        run.kill()
        run.wait()


def until(true: Any, what: str, seconds: float = 120) -> None:
    deadline = time.monotonic() + seconds
    while not true():
        assert time.monotonic() < deadline, f"waited {seconds:g} s for {what}"
        time.sleep(0.3)


def boot(lab: Lab, node: str) -> str:
    return lab.ssh(node, "cat", "/proc/sys/kernel/random/boot_id").strip()


def host_flags(lab: Lab, asked: str = "node1") -> dict[str, list[str]]:
    found: dict[str, list[str]] = json.loads(lab.ssh(asked, *CEPH, "osd", "dump"))["crush_node_flags"]
    return found


def watchdogs(lab: Lab) -> list[str]:
    """Hosts that still watch for the end of a run."""
    shown = {node: lab.ssh(node, "systemctl", "list-units", "--no-legend", "'meshctl-vigil-*'") for node in NODES}
    return [node for node, units in shown.items() if units.strip()]
