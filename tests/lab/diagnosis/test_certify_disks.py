"""Disks that are measured before they are used and after; one that is added; and databases that go with their OSDs."""

import json
import os
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from meshctl.certify.governor import CPUFREQ
from tests.lab.conftest import ROOT, TRIANGLE, Lab, running_lab
from tests.lab.guests import until
from tests.lab.steps import process
from tests.lab.uplink_server import UPLINK_ROUTER, server_on_uplink
from tests.unit.cli.schemas import check

pytestmark = [pytest.mark.lab, pytest.mark.long]

DISKS = {
    "node1": "[{path: /dev/sdb, db: /dev/sdc}]",
    "node2": "[/dev/sdb, /dev/sdc]",
}
POOLS = """
incus:
  storage:
    fast: {driver: dir, source: /srv/fast}
    scratch: {driver: btrfs, source: /dev/sdd}
"""
EMPTY = "cmp -n $((1200 << 20)) {} /dev/zero && wipefs --noheadings {}"


def written(folder: Path, name: str, disks: dict[str, str]) -> str:
    """The triangle with other disks."""
    text = Path(ROOT, TRIANGLE).read_text()
    for node, stated in disks.items():
        line = next(line for line in text.splitlines() if line.strip().startswith(f"{node}: "))
        text = text.replace(line, line.replace("[/dev/sdb]", stated))
    file = folder / name
    file.write_text(text + POOLS)
    return str(file)


@pytest.fixture(scope="module")
def larger(tmp_path_factory: pytest.TempPathFactory) -> str:
    """With all disks that the lab has."""
    return written(tmp_path_factory.mktemp("disks"), "larger.yaml", DISKS)


@pytest.fixture(scope="module")
def lab(larger: str) -> Iterator[Lab]:
    yield from running_lab(f"cd{os.getpid()}", topology=larger)


@pytest.fixture(scope="module")
def smaller(larger: str) -> str:
    """Without node2's second disk."""
    return written(Path(larger).parent, "smaller.yaml", {"node1": DISKS["node1"]})


def certify(lab: Lab) -> dict[str, Any]:
    return check(lab.ok("--output", "json", "certify", lab.topology, "--disks"), "meshctl/certify/1")


def test_empty_disks_are_measured_and_empty_again(lab: Lab) -> None:
    report = certify(lab)
    found = [f"{disk['node']}:{disk['path']}" for disk in report["disks"]]
    several = [f"{node}:/dev/sd{letter}" for node in ("node1", "node2") for letter in "bcd"]
    assert found == [*several, "node3:/dev/sdb", "node3:/dev/sdd"]
    assert all(disk["writes"] > 0 and disk["sequential"] > 0 for disk in report["disks"]), report["disks"]
    assert report["pools"] is None
    assert lab.ssh("node1", EMPTY.format("/dev/sdb", "/dev/sdb")) == ""


def test_discover_notes_it_beside_each_disk(lab: Lab) -> None:
    report = json.loads(lab.call("--output", "json", "discover", lab.topology, "--disks").stdout)
    # Each host's /dev/sdd belongs to the pool scratch, and is not proposed for Ceph.
    assert report["topology"].count("synchronous writes/s") == 5, report["topology"]
    assert "- /dev/sdd" not in report["topology"]


def test_disks_in_use_are_left_alone_and_pools_measured(lab: Lab, smaller: str) -> None:
    assert lab.report("bootstrap", smaller, "--yes")["ok"]
    report = certify(lab)
    contents = {f"{disk['node']}:{disk['path']}": disk["not_measured"] for disk in report["disks"]}
    assert contents["node1:/dev/sdc"].startswith("the database of an OSD (")
    measured = {(disk["node"], disk["path"]) for disk in report["disks"] if disk["writes"]}
    assert measured == {("node2", "/dev/sdc")}
    (pool,) = report["pools"]
    assert (pool["name"], pool["copies"], len(pool["osds"])) == ("incus", 3, 3)
    assert pool["writes"] > 0
    assert min(pool["sequential"], pool["disks_allow"]) > 0
    assert min(*pool["parallel"].values(), *pool["encryption"].values()) > 0
    assert report["governor"]["not_measured"] == "no host has a CPU governor that can be changed"
    assert {osd["node"] for osd in pool["osds"]} == {"node1", "node2", "node3"}
    assert lab.ssh("node1", "rados --pool incus --all ls | grep -c meshctl-certify || :").strip() == "0"
    assert lab.report("bootstrap", smaller, "--yes")["changed"] == 0


def test_the_host_restores_its_governor_after_certify_is_killed(lab: Lab) -> None:
    """A file stands in for the governor, which the lab's hosts cannot change."""
    governor = f"{CPUFREQ}/policy0/scaling_governor"
    lab.ssh("node2", f"mount -t tmpfs cpufreq {CPUFREQ} && mkdir {CPUFREQ}/policy0 && echo powersave >{governor}")
    try:
        with process(lab, "certify", lab.topology, "--disks"):
            until(lab, "node2", f"grep -qx performance {governor}", 300)
        until(lab, "node2", f"grep -qx powersave {governor}", 60)
    finally:
        lab.ssh("node2", f"umount {CPUFREQ}")


def test_the_overlay_is_measured_between_containers_that_are_deleted_again(lab: Lab) -> None:
    with server_on_uplink(lab, 5201):
        output = lab.ok("--output", "json", "certify", lab.topology, "--overlay", "--peer", UPLINK_ROUTER)
    report = check(output, "meshctl/certify/1")
    assert [(way["from"], way["to"]) for way in report["overlay"]] == [
        ("node1", "node2"),
        ("node2", "node3"),
        ("node3", "node1"),
        ("node1", UPLINK_ROUTER),
        ("node2", UPLINK_ROUTER),
        ("node3", UPLINK_ROUTER),
    ]
    assert all(way["mbit"] > 0 and way["bytes_per_cpu_second"] > 0 for way in report["overlay"])
    assert "meshctl-drill" not in lab.ssh("node1", "incus project list")


def test_plan_says_what_an_added_disk_moves(lab: Lab, larger: str) -> None:
    lab.ssh("node1", "rados --pool incus bench 3 write --no-cleanup")
    changes = json.loads(lab.call("--output", "json", "plan", larger).stdout)["changes"]
    (reason,) = [change["reason"] for change in changes if "has no OSD" in change["reason"]]
    assert "; then Ceph moves data to it: up to " in reason
    assert lab.report("bootstrap", larger, "--yes")["ok"]


def test_destroy_empties_databases(lab: Lab, larger: str) -> None:
    assert "ceph_bluestore" in lab.ssh("node1", "wipefs --noheadings /dev/sdc")
    done = lab.call("destroy", larger, "--yes", "triangle")
    assert done.returncode == 0, done.stdout + done.stderr
    assert "/dev/sdc" in done.stderr
    for disk in ("/dev/sdb", "/dev/sdc"):
        assert lab.ssh("node1", f"wipefs --noheadings {disk}; head -c 10M {disk} | tr -d '\\0'") == ""
