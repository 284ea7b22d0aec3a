"""The whole cluster on real daemons: once, again, and after all hosts lost power."""

import json
import subprocess
import time
from typing import Any

import pytest

from tests.lab.bootstrap.settling import wait_until_healthy
from tests.lab.conftest import ROOT, Lab

pytestmark = pytest.mark.lab

NODES = ("node1", "node2", "node3")
IMAGE_SCRIPT = (ROOT / "roles/smoke/image.sh").read_text()
BUSY_MEMBER = """#!/bin/sh
/usr/bin/incus "$@" || exit
case $* in *"image import"*) ;; *) exit 0 ;; esac
/usr/bin/incus image alias delete -q late
echo 'Error: Failed syncing image between servers: i/o timeout' >&2
exit 1
"""
"""Incus as it is when a member did not take its copy of an image in time."""


def test_every_layer_came_up(first_run: dict[str, Any]) -> None:
    assert first_run["ok"]
    assert first_run["problems"] == []
    assert "cannot map RBD images" not in str(first_run)
    assert first_run["changed"] > 0
    states = {step["id"]: step["state"] for step in first_run["steps"]}
    assert states["smoke.verify"] == "ok"
    assert set(states.values()) <= {"ok", "changed"}
    # Which of the two ends last depends on the machine.
    assert first_run["critical_path"][-1] in {"smoke.verify", "ceph_standby.verify"}
    assert not {"ups", "floating", "ceph_gateway"} & {step.partition(".")[0] for step in states}


def test_why_lists_nothing_that_the_first_run_did_on_purpose(cluster: Lab) -> None:
    incidents = json.loads(cluster.ok("-o", "json", "why", cluster.topology))["incidents"]
    run = next(one for one in incidents if one["cause"]["text"].endswith("ran `meshctl bootstrap`"))
    assert [one["text"].split(" with ")[0] for one in run["consequences"] if not one["expected"]] == [
        "The run succeeded"
    ]
    assert not run["doubts"]


def test_ceph_is_healthy_without_warnings(cluster: Lab) -> None:
    status = json.loads(cluster.ssh("node1", "ceph", "--connect-timeout", "10", "-s", "-f", "json"))
    assert status["health"] == {"status": "HEALTH_OK", "checks": {}, "mutes": []}
    assert sorted(status["quorum_names"]) == list(NODES)
    assert status["osdmap"]["num_up_osds"] == status["osdmap"]["num_in_osds"] == len(NODES)


def test_smoke_test_left_nothing_behind(cluster: Lab) -> None:
    assert json.loads(cluster.ssh("node1", "incus", "query", "'/1.0/instances?all-projects=true'")) == []
    projects = json.loads(cluster.ssh("node1", "incus", "query", "/1.0/projects"))
    assert projects == ["/1.0/projects/default"]


def test_an_image_has_its_name_when_a_busy_member_did_not_take_its_copy(cluster: Lab) -> None:
    cluster.ssh("node1", "mkdir /tmp/busy; cat >/tmp/busy/incus; chmod +x /tmp/busy/incus", given=BUSY_MEMBER)
    cluster.ssh("node1", "PATH=/tmp/busy:$PATH sh -s default late late", given=IMAGE_SCRIPT)
    of_rehearsals = (ROOT / "meshctl/operations/rehearsal/image.sh").read_text()
    cluster.ssh("node1", "incus image delete late")
    cluster.ssh("node1", "PATH=/tmp/busy:$PATH sh -s default /etc/hostname", given=of_rehearsals)
    cluster.ssh("node1", "rm -r /tmp/busy; incus image delete load")


@pytest.mark.parametrize("mount", ["-pf --mount-proc true", "-nm mount -t sysfs sysfs /mnt"])
def test_an_instance_may_mount_its_own_proc_and_sys(cluster: Lab, mount: str) -> None:
    """Whatever the machine's nspawn hides: with that of Debian 13 no instance started (meshctl/lab/image/recipe.py)."""
    for node in NODES:
        cluster.ssh(node, f"unshare -Ur {mount}")


def test_loopbacks_reach_each_other_when_a_cable_is_cut(cluster: Lab) -> None:
    cluster.ok("lab", "cut", cluster.topology, "node1", "node2")
    try:
        deadline = time.monotonic() + 10
        while " 0% packet loss" not in cluster.there("node1", *PING).stdout:
            assert time.monotonic() < deadline, "traffic did not take the third host within 10 s"
    finally:
        cluster.ok("lab", "heal", cluster.topology, "node1", "node2")


PING = ("ping", "-q", "-c1", "-W1", "-I", "10.50.1.1", "10.50.1.2")


def test_second_run_changes_nothing(cluster: Lab) -> None:
    wait_until_healthy(cluster, 30)
    report = cluster.bootstrap()
    assert report["ok"]
    assert report["changed"] == 0
    assert {step["state"] for step in report["steps"]} == {"ok"}


@pytest.mark.long
def test_all_hosts_lose_power_and_come_back_by_themselves(cluster: Lab) -> None:
    """With an instance whose disk is on Ceph; the devices of a host that is off are free again."""
    cluster.ssh("node1", "sh -s default kept kept", given=IMAGE_SCRIPT)
    cluster.ssh("node1", "incus launch -q kept kept -s remote --target node2 </dev/null")
    cluster.ssh("node2", "incus exec -T kept -- sh -c 'echo written >/root/file && sync /root/file'")
    assert "container_kept" in devices()
    for node in NODES:
        cluster.ok("lab", "power-off", cluster.topology, node)
    assert "container_kept" not in devices()
    for node in NODES:
        cluster.ok("lab", "power-on", cluster.topology, node)
    wait_until_healthy(cluster, 120)
    assert cluster.bootstrap()["changed"] == 0
    cluster.ssh("node2", WRITTEN)
    cluster.ssh("node1", "incus delete -f kept && incus image delete kept")


WRITTEN = """
i=0
until [ "$(incus exec -T kept -- cat /root/file)" = written ]; do sleep 1; [ $((i += 1)) -lt 90 ] || exit 1; done
"""


def devices() -> str:
    """All loop devices of this machine, with their files."""
    return subprocess.run(["losetup", "--list"], capture_output=True, text=True, check=True).stdout
