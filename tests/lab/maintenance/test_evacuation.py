"""Evacuations that were interrupted: Incus goes on by itself, or died in the middle."""

import json

import pytest

from tests.lab.conftest import Lab
from tests.lab.hosts.replacement import IMAGE

pytestmark = [pytest.mark.lab, pytest.mark.long]

NAMES = ("w1", "w2", "w3")
LAUNCH = "incus launch -q idle --storage local --config boot.host_shutdown_timeout=1"
# Whoever asked is killed while the first instance of three is on its way.
INTERRUPTED = """
incus cluster evacuate -q --force node3 </dev/null >/dev/null 2>&1 &
asked=$!
until incus query /1.0/cluster/members/node3 | grep -q '"status": "Evac'; do sleep 0.1; done
kill -9 "$asked"
"""
# The member's daemon dies with it, and starts again; what ran there runs on.
DIED = "systemctl kill --kill-whom=main --signal=KILL incus.service; systemctl start incus.service"


def where(lab: Lab) -> dict[str, tuple[str, str]]:
    """Each instance's host and status."""
    found = json.loads(lab.ssh("node1", "incus", "list", "-f", "json"))
    return {one["name"]: (one["location"], one["status"]) for one in found if one["name"] in NAMES}


@pytest.mark.parametrize("died", [False, True])
def test_an_interrupted_evacuation_stops_no_instance(cluster: Lab, died: bool) -> None:  # noqa: FBT001  (a table)
    if "idle" not in cluster.ssh("node1", "incus", "image", "list", "-f", "csv"):
        cluster.ssh("node1", "sh", "-s", given=IMAGE)
    for name in NAMES:
        cluster.ssh("node1", f"{LAUNCH} {name} --target node3 </dev/null")
    try:
        cluster.ssh("node1", "sh", "-s", given=INTERRUPTED)
        if died:
            cluster.ssh("node3", DIED)
        cluster.ok("evacuate", cluster.topology, "node3", "--yes")
        assert {(host != "node3", status) for host, status in where(cluster).values()} == {(True, "Running")}
        cluster.ok("restore", cluster.topology, "node3", "--yes")
        assert where(cluster) == dict.fromkeys(NAMES, ("node3", "Running"))
    finally:
        cluster.there("node1", f"incus delete -f {' '.join(NAMES)}")
