"""Disks that die, and lines of the topology that are deleted with them."""

import json
from pathlib import Path
from typing import Any

import pytest

from tests.lab.conftest import ROOT, Lab

pytestmark = [pytest.mark.lab, pytest.mark.long]

DIE = "systemctl stop 'ceph-osd@*' && blkdiscard --force /dev/sdb"


def osds(lab: Lab) -> dict[str, dict[str, Any]]:
    """OSDs by uuid."""
    dump = json.loads(lab.ssh("node1", "ceph osd dump --format json"))
    return {osd["uuid"]: osd for osd in dump["osds"]}


def known_issues(lab: Lab) -> dict[str, dict[str, str]]:
    report = json.loads(lab.call("--output", "json", "doctor", lab.topology, "--timeout", "60").stdout)
    return {one["issue"]: one for one in report["issues"]}


def test_a_disk_that_died_is_replaced_by_an_empty_one(cluster: Lab) -> None:
    """Doctor names the command, and bootstrap does the same; then nothing is left of the dead one."""
    before = osds(cluster)
    cluster.ssh("node2", DIE)
    finding = known_issues(cluster)["dead-disk"]
    assert (finding["host"], "/dev/sdb is empty" in finding["evidence"]) == ("node2", True)
    assert f"`meshctl disk replace {cluster.topology} node2:/dev/sdb`" in finding["fix"]
    assert cluster.bootstrap()["ok"]
    after = osds(cluster)
    assert len(after.keys() & before.keys()) == 2
    assert len(after) == 3
    assert len(cluster.ssh("node1", "ceph auth ls 2>/dev/null | grep ^osd").split()) == 3
    weights = [node["crush_weight"] for node in tree(cluster) if node["type"] == "osd"]
    assert weights == [pytest.approx(0.0078, abs=0.001)] * 3
    assert len(cluster.ssh("node2", "ls /var/lib/ceph/osd /etc/ceph/meshctl-osd | grep -e ^ceph- -e env").split()) == 2
    assert cluster.ssh("node2", "systemctl --failed --no-legend").strip() == ""
    assert cluster.bootstrap()["changed"] == 0


def tree(lab: Lab) -> list[dict[str, Any]]:
    nodes: list[dict[str, Any]] = json.loads(lab.ssh("node1", "ceph osd tree --format json"))["nodes"]
    return nodes


def test_a_deleted_line_takes_no_copies_away(cluster: Lab, tmp_path: Path) -> None:
    """Refused before any change, until the topology states the number."""
    text = Path(ROOT, cluster.topology).read_text()
    fewer = tmp_path / "fewer.yaml"
    fewer.write_text(text.replace("172.31.0.13, disks: [/dev/sdb]", "172.31.0.13"))
    done = cluster.call("bootstrap", str(fewer), "--yes")
    assert done.returncode == 6, done.stdout + done.stderr
    told = " ".join((done.stdout + done.stderr).split())
    assert "incus keeps 3" in told, told
    assert "`ceph: {replicas: 2}`" in told, told
    pools = json.loads(cluster.ssh("node1", "ceph osd dump --format json"))["pools"]
    assert [(pool["size"], pool["min_size"]) for pool in pools] == [(3, 2), (3, 2)]
