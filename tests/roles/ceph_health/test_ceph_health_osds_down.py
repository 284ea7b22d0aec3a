"""OSDs that are down: a dead disk, an empty one in its place, or only a daemon that doesn't run."""

from dataclasses import replace

import pytest

from meshctl.contract.condition import Finding
from meshctl.host.fake import FakeHost
from meshctl.roles.ceph_health import osds_down
from meshctl.roles.ceph_health.diagnosis import diagnose
from meshctl.roles.ceph_health.osds_down import diagnose_osds
from meshctl.services.disks import DiskFacts, Label
from tests.clusters import cluster_of
from tests.roles import golden
from tests.roles.ceph_health.healthy_ceph import MESH, healthy

NODE = golden.topology("triangle").nodes[1]
THERE = DiskFacts("/dev/sdb", "/dev/sdb", "block", 8 * 10**9, readable=True)


def found(*disks: DiskFacts) -> Finding:
    (finding,) = diagnose_osds(NODE, {1: "u"}, disks, "my.yaml")
    return finding


@pytest.mark.parametrize(
    "disk",
    [
        DiskFacts("/dev/sdb", "/dev/sdb", "block", 8, readable=True, osds=(Label("u", "f"),)),
        DiskFacts(
            "/dev/sdb",
            "/dev/sdb",
            "block",
            8,
            readable=True,
            osds=(Label("x"), Label("u", lvm=True)),
        ),
    ],
)
def test_a_daemon_that_does_not_run(disk: DiskFacts) -> None:
    finding = found(disk)
    assert (finding.issue, finding.host) == ("stopped-osd", "node2")
    assert "`meshctl bootstrap my.yaml` to start the OSD" in finding.fix


@pytest.mark.parametrize(
    ("disk", "state", "fix"),
    [
        (THERE, "/dev/sdb is empty", "to re-create osd.1 on the empty disk"),
        (
            DiskFacts("/dev/sdb", "/dev/sdb", "missing"),
            "/dev/sdb does not exist",
            "to identify the failed disk",
        ),
        (
            DiskFacts("/dev/sdb", "/dev/sdb", "block", 1),
            "/dev/sdb can't be read",
            "to identify the failed disk",
        ),
    ],
)
def test_a_dead_disk(disk: DiskFacts, state: str, fix: str) -> None:
    finding = found(disk)
    assert finding.issue == "dead-disk"
    assert finding.evidence == f"osd.1 is down and is not on any configured disk: {state}"
    assert fix in finding.fix
    assert finding.remedy == "`meshctl disk replace my.yaml node2:/dev/sdb`"


def test_a_disk_that_is_out_of_service_and_still_there() -> None:
    """The cluster has no uuid for its OSD any more; another OSD's disk is none that could be meant."""
    other = DiskFacts("/dev/sda", "/dev/sda", "block", 8, readable=True, osds=(Label("x", "f", 7),))
    old = DiskFacts("/dev/sdb", "/dev/sdb", "block", 8, readable=True, osds=(Label("old", "f", 1),))
    assert found(other, old).remedy == "`meshctl disk replace my.yaml node2:/dev/sdb`"
    assert found(other).remedy == ""


def test_a_disk_whose_line_was_deleted() -> None:
    finding = found()
    assert finding.evidence.endswith("the topology lists no disks")
    assert "ceph osd purge 1" in finding.fix


@pytest.mark.parametrize(
    ("flagged", "issues"), [("node2", ["flag-left-behind"]), ("node3", ["flag-left-behind", "stopped-osd"])]
)
async def test_an_osd_that_is_held_down_is_not_called_stopped(monkeypatch, flagged, issues):
    async def read_disks(_host, _paths):
        return {"/dev/sdb": replace(THERE, osds=(Label("u", "f"),))}

    monkeypatch.setattr(osds_down, "read_disks", read_disks)
    changes = {"hosts": {1: "node2", 2: "node3"}, "up": {2}, "uuids": {1: "u"}, "flags": (("noup", flagged),)}
    ceph = replace(healthy(), osds=replace(healthy().osds, **changes))
    cluster = cluster_of(MESH, [FakeHost(node.name) for node in MESH.nodes])
    findings = [*diagnose(ceph), *await osds_down.down_osds(cluster, ceph)]
    assert [one.issue for one in findings] == issues
    assert (findings[0].host, "stable for two minutes" in findings[0].fix) == (flagged, True)
