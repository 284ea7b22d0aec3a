"""Reboot hosts under load, and inspect what a reboot leaves behind."""

import json
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from tests.lab.conftest import Lab
from tests.lab.load import NODES, Load
from tests.lab.steps import ceph


@contextmanager
def working(lab: Lab) -> Iterator[Load]:
    load = Load.on(lab)
    try:
        load.start()
        yield load
    finally:
        load.stop()


def reboot(lab: Lab, *options: str) -> dict[str, Any]:
    return json.loads(lab.ok("-o", "json", "reboot", lab.topology, "--yes", *options, timeout=1500))


def host_flags(lab: Lab, asked: str = "node1") -> dict[str, list[str]]:
    return ceph(lab, "osd dump", asked)["crush_node_flags"]


def watchdogs(lab: Lab) -> list[str]:
    """Hosts that still watch for the end of a run."""
    shown = {node: lab.ssh(node, "systemctl", "list-units", "--no-legend", "'meshctl-vigil-*'") for node in NODES}
    return [node for node, units in shown.items() if units.strip()]
