"""A disk is replaced under writers: one that has failed, and one that still works."""

import json
import subprocess
from collections.abc import Iterator
from typing import Any

import pytest

from tests.lab.conftest import Lab
from tests.lab.load import NODES, Load

pytestmark = [pytest.mark.lab, pytest.mark.long]

PLACE = "node2:/dev/sdb"
NEW = "blkdiscard --force /dev/sdb"
"""What makes another disk of it: nothing is on it."""


@pytest.fixture(scope="module")
def load(cluster: Lab) -> Iterator[Load]:
    load = Load.on(cluster)
    load.start_writers()
    yield load
    load.stop()


def osds(lab: Lab) -> dict[str, str]:
    """Host → its OSD and the state of that, as CRUSH has them."""
    nodes: list[dict[str, Any]] = json.loads(lab.ssh("node1", "ceph osd tree --format json"))["nodes"]
    states = {node["id"]: f"{node['name']} {node['status']}" for node in nodes if node["type"] == "osd"}
    return {node["name"]: states[node["children"][0]] for node in nodes if node["type"] == "host"}


def replaced(lab: Lab, *options: str) -> subprocess.CompletedProcess[str]:
    return lab.call("disk", "replace", lab.topology, PLACE, "--yes", PLACE, *options)


def whole(lab: Lab, before: dict[str, str]) -> None:
    """The same numbers at the same hosts, nothing left of the old disk, and nothing to do."""
    assert osds(lab) == before
    number = before["node2"].split()[0].removeprefix("osd.")
    left = lab.ssh("node2", "ls /var/lib/ceph/osd /etc/ceph/meshctl-osd; systemctl --failed --no-legend").split()
    assert {word for word in left if word.startswith("ceph-") or word.endswith(".env")} == {
        f"ceph-{number}",
        f"{number}.env",
    }
    assert len(lab.ssh("node1", "ceph auth ls 2>/dev/null | grep ^osd").split()) == len(NODES)
    assert lab.ssh("node1", "ceph health").strip() == "HEALTH_OK"
    assert lab.bootstrap()["changed"] == 0


def test_a_disk_that_has_failed(cluster: Lab, load: Load) -> None:
    before, real = osds(cluster), cluster.ssh("node2", "readlink /dev/sdb").strip()
    cluster.ssh("node2", f"systemctl kill --signal KILL 'ceph-osd@*'; sleep 1; systemctl stop 'ceph-osd@*'; {NEW}")
    cluster.ssh("node2", "rm /dev/sdb")
    refused = replaced(cluster)
    assert refused.returncode == 6, refused.stdout + refused.stderr
    assert "and there is no replacement: /dev/sdb does not exist" in refused.stderr
    started = cluster.call("bootstrap", cluster.topology, "--yes")
    assert f"If the disk has failed: `meshctl disk replace {cluster.topology} {PLACE}`" in started.stdout
    cluster.ssh("node2", f"ln -s {real} /dev/sdb")
    done = replaced(cluster)
    assert done.returncode == 0, done.stdout + done.stderr
    whole(cluster, before)
    assert [load.failures(node) for node in NODES] == [[]] * len(NODES)


def test_a_disk_that_works(cluster: Lab, load: Load) -> None:
    """It leaves service first; the same command is right again once it was exchanged."""
    before = osds(cluster)
    assert replaced(cluster).returncode == 0
    assert osds(cluster) == before, "a disk without a fault stays"
    out = replaced(cluster, "--working")
    assert out.returncode == 0, out.stdout + out.stderr
    assert "put the new disk in its place, and run the same command again" in out.stdout
    assert osds(cluster)["node2"].endswith("destroyed")
    assert replaced(cluster).returncode == 6, "the old disk is still there"
    cluster.ssh("node2", NEW)
    assert replaced(cluster).returncode == 0
    whole(cluster, before)
    assert [load.lost_writes(node) for node in NODES] == [[]] * len(NODES)
