"""A host is lost for good and another machine takes its place: real daemons, a fresh system, empty disks, a new key."""

import json
import os
import subprocess
import sys
import time
from collections.abc import Callable, Iterator

import pytest

from meshctl.lab.names import paths
from tests.lab.conftest import ROOT, Lab, running_lab
from tests.lab.hosts.replacement import CEPH, SUM, fingerprint, instances, voters, whole, work

pytestmark = [pytest.mark.lab, pytest.mark.long]


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    for lab in running_lab(f"re{os.getpid()}"):
        assert lab.bootstrap()["ok"]
        yield lab


def test_a_lost_host_is_replaced(lab: Lab) -> None:
    before = work(lab)
    lab.ok("lab", "power-off", lab.topology, "node3")
    lab.ok("lab", "renew", lab.topology, "node3")
    key = fingerprint(lab, "node3")

    silent = lab.call("replace", lab.topology, "node3", "--yes", "node3")
    assert silent.returncode == 1
    assert f"--host-key {key}" in silent.stderr
    wrong = lab.call("replace", lab.topology, "node3", "--yes", "node3", "--host-key", "SHA256:another")
    assert wrong.returncode == 1
    unnamed = lab.call("replace", lab.topology, "node3", "--yes", "node2", "--host-key", key)
    assert unnamed.returncode == 1
    for told in ("Ceph monitor node3", "osd.", "member node3 of OVN_Southbound", "chassis node3 of OVN", "is lost"):
        assert told in unnamed.stderr, unnamed.stderr
    assert voters(lab) == {"ceph": 3, "northbound": 3, "southbound": 3, "incus": 3}, "nothing was changed"

    lacking = lab.call("replace", lab.topology, "node3", "--yes", "node3", "--host-key", key)
    assert (lacking.returncode, "there is no directory /srv/fast" in lacking.stderr) == (6, True), lacking.stderr
    assert voters(lab) == {"ceph": 3, "northbound": 3, "southbound": 3, "incus": 3}, "nothing was forgotten"
    lab.ssh("node3", "mkdir", "/srv/fast")

    report = lab.report("replace", lab.topology, "node3", "--yes", "node3", "--host-key", key)
    print(f"replaced in {report['wall_s']:.0f} s; critical path {' '.join(report['critical_path'])}")
    assert report["ok"]
    whole(lab)
    assert osds(lab) == 3
    assert lab.ssh("node1", SUM) == before
    assert {one["name"]: one["status"] for one in instances(lab)} == {"on-node1": "Running"}
    assert '"source": "/srv/fast"' in lab.ssh("node1", "incus", "query", "'/1.0/storage-pools/fast?target=node3'")

    again = lab.report("replace", lab.topology, "node3", "--yes", "node3", "--host-key", key)
    assert (again["ok"], again["changed"], again["forgotten"]) == (True, 0, {})


def test_a_host_that_lives_is_not_replaced_by_another(lab: Lab) -> None:
    """Its machine is at its place and holds all that is counted: nothing is forgotten, nothing changed."""
    done = lab.report("replace", lab.topology, "node2", "--yes", "node2")
    assert (done["ok"], done["changed"], done["forgotten"]) == (True, 0, {})


def test_the_founder_is_replaced_with_a_used_disk_and_the_run_is_killed_half_way(lab: Lab) -> None:
    before = lab.ssh("node2", SUM)
    lab.ok("lab", "renew", lab.topology, "node1")
    lab.ssh("node1", "mkdir", "/srv/fast")  # or it would be refused, before anything is forgotten
    lab.ssh("node1", "mkfs.ext4 -q /dev/sdb")
    options = ("--host-key", fingerprint(lab, "node1"))
    refused = lab.call("replace", lab.topology, "node1", "--yes", "node1", *options)
    assert (refused.returncode, "--wipe node1:/dev/sdb" in refused.stdout + refused.stderr) == (6, True), refused
    assert voters(lab) == {"ceph": 3, "northbound": 3, "southbound": 3, "incus": 3}, "nothing was forgotten"
    options += ("--wipe", "node1:/dev/sdb")
    command = [
        sys.executable,
        "-m",
        "meshctl",
        f"--lab={lab.name}",
        "replace",
        lab.topology,
        "--yes",
        "node1",
        *options,
    ]
    run = subprocess.Popen([*command, "node1"], cwd=ROOT, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    try:
        wait_for(lambda: finished(lab, "ovn.remove-from@node1"), "OVN's part of removing it", 300)
    finally:
        run.kill()
        run.wait()
    report = lab.report("replace", lab.topology, "node1", "--yes", "node1", *options)
    assert report["ok"]
    whole(lab)
    assert osds(lab) == 3
    assert lab.ssh("node2", SUM) == before


def finished(lab: Lab, step: str) -> bool:
    """Whether the latest run has got to the end of a step."""
    logs = sorted(paths(lab.name).state.glob("runs/*-replace.jsonl"))
    lines = logs[-1].read_text().splitlines() if logs else []
    events = [json.loads(line) for line in lines if line.endswith("}")]
    return any(event["event"] == "step_finished" and event["step"] == step for event in events)


def wait_for(true: Callable[[], bool], what: str, seconds: float) -> None:
    deadline = time.monotonic() + seconds
    while not true():
        assert time.monotonic() < deadline, f"waited {seconds:g} s for {what}"
        time.sleep(0.2)


def osds(lab: Lab) -> int:
    """That are known, up and in."""
    dump = json.loads(lab.ssh("node2", *CEPH, "osd", "dump"))["osds"]
    assert all(osd["up"] and osd["in"] for osd in dump)
    return len(dump)
