"""The whole cluster on real daemons: once, again, after `destroy`, and after all hosts lost power."""

import json
import re
import subprocess
import time
from pathlib import Path
from typing import Any

import pytest

from tests.lab.bootstrap.settling import wait_until_healthy
from tests.lab.conftest import ROOT, STATE, Lab, state
from tests.lab.guests import IMAGE, until
from tests.lab.steps import NODES, hardware

pytestmark = pytest.mark.lab

BUSY_MEMBER = """#!/bin/sh
/usr/bin/incus "$@" || exit
case $* in *"image import"*) ;; *) exit 0 ;; esac
/usr/bin/incus image alias delete -q late
echo 'Error: Failed syncing image between servers: i/o timeout' >&2
exit 1
"""
"""Incus as it is when a member did not take its copy of an image in time."""

# Open vSwitch's database is a journal: what was removed stands in it until it is compacted.
OURS = (
    "grep -rlsE 'meshctl|10[.]50[.]1[.]|192[.]168[.]11[.]' /etc /usr/local /var/lib "
    "--exclude-dir=openvswitch --exclude-dir=dpkg || true"
)

# Files of packages that are gone or others, and whether FRR could start with them.
PACKAGES = "dpkg --verify; systemctl start frr && systemctl is-active frr && systemctl stop frr"

# A power cycle gives the host's veth a new peer, whose index `ip` prints and pads.
PEER_INDEX = re.compile(r"@if\d+ +")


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
    cluster.ssh("node1", "PATH=/tmp/busy:$PATH sh -s default late late", given=IMAGE)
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
def test_destroy_removes_all_and_the_hosts_can_be_bootstrapped_again(cluster: Lab, empty: dict[str, str]) -> None:
    lab = cluster
    lab.ssh("node2", "echo mine >/etc/ovn/mine; echo mine >/root/mine")
    refused = lab.call("destroy", lab.topology, "--yes", "trinagle")
    assert refused.returncode == 1
    assert "the cluster is called triangle" in refused.stderr
    for told in ("an OSD of the Ceph cluster", "node2's membership in Incus", "10.50.1.2/32 on lo", "OVN's databases"):
        assert told in refused.stderr
    assert lab.ok("verify", lab.topology)

    report = lab.report("destroy", lab.topology, "--yes", "triangle")
    assert report["ok"]
    assert report["changed"] > 0
    assert state(lab) == empty
    for node in empty:
        left = lab.ssh(node, OURS)
        assert not left, left
        assert lab.ssh(node, PACKAGES) == "active\n"
    assert lab.ssh("node2", "cat /etc/ovn/mine /root/mine") == "mine\nmine\n"

    again = lab.report("destroy", lab.topology, "--yes", "triangle")
    assert (again["ok"], again["changed"]) == (True, 0)
    assert lab.bootstrap()["ok"]


@pytest.mark.long
def test_destroy_needs_a_topology_without_the_lost_host(cluster: Lab, empty: dict[str, str], tmp_path: Path) -> None:
    lab, rest = cluster, tmp_path / "rest.yaml"
    lines = (ROOT / lab.topology).read_text().splitlines(keepends=True)
    rest.write_text("".join(line for line in lines if "node2" not in line))
    refused = lab.call("destroy", str(rest), "--yes", "triangle")
    assert refused.returncode == 6, refused.stderr
    assert "10.50.1.2:8443" in refused.stderr

    hardware(lab, "power-off", "node2")
    assert lab.report("destroy", str(rest), "--yes", "triangle")["ok"]
    for node in ("node1", "node3"):
        assert lab.ssh(node, STATE) == empty[node]
        assert lab.ssh(node, OURS) == ""

    hardware(lab, "power-on", "node2")
    assert lab.report("destroy", lab.topology, "--yes", "triangle")["ok"]
    assert PEER_INDEX.sub("", lab.ssh("node2", STATE)) == PEER_INDEX.sub("", empty["node2"])
    assert lab.bootstrap()["ok"]


@pytest.mark.long
def test_all_hosts_lose_power_and_come_back_by_themselves(cluster: Lab) -> None:
    """With an instance whose disk is on Ceph; the devices of a host that is off are free again."""
    cluster.ssh("node1", "sh -s default kept kept", given=IMAGE)
    cluster.ssh("node1", "incus launch -q kept kept -s remote --target node2 </dev/null")
    cluster.ssh("node2", "incus exec -T kept -- sh -c 'echo written >/root/file && sync /root/file'")
    assert "container_kept" in devices()
    for node in NODES:
        hardware(cluster, "power-off", node)
    assert "container_kept" not in devices()
    for node in NODES:
        hardware(cluster, "power-on", node)
    wait_until_healthy(cluster, 120)
    assert cluster.bootstrap()["changed"] == 0
    until(cluster, "node2", "incus exec -T kept -- cat /root/file | grep -qx written", 90)
    cluster.ssh("node1", "incus delete -f kept && incus image delete kept")


def devices() -> str:
    """All loop devices of this machine, with their files."""
    return subprocess.run(["losetup", "--list"], capture_output=True, text=True, check=True).stdout
