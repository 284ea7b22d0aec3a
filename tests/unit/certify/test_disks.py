"""Disks of the topology: the empty ones are measured, judged and reported."""

from dataclasses import replace

import pytest

from meshctl.certify.disks import measure_disks
from meshctl.certify.facts import Measured, MeasuredDisk, WithoutCache
from meshctl.certify.verdicts import Verdict, evaluate_measurements, worst
from meshctl.host.fake import FakeHost
from meshctl.services.disks import DiskFacts, Speed
from meshctl.topology.settings import Certify
from tests.clusters import cluster_of
from tests.fakes.disk_facts import told
from tests.unit.certify.measurements import TRIANGLE, reports

SSD = DiskFacts("/dev/sdb", "/dev/sdb", "block", 1 << 40, readable=True, model="870 EVO", serial="S5")
SLOW, FAST = Speed(310, 3.1, 5.25, 4.12e8), Speed(21000, 0.04, 0.1, 2e9)


def measured(*disks: MeasuredDisk, **wishes: int) -> Measured:
    return Measured(replace(TRIANGLE, certify=Certify.model_validate(wishes)), disks=disks)


async def test_empty_disks_alone_are_written_to() -> None:
    answers = {"node1": told("/dev/sdb"), "node2": told("/dev/sdb", signatures=["ext4"]), "node3": told("/dev/sdb")}
    hosts = {name: FakeHost(name).on("sh -s -- /dev/sdb", said) for name, said in answers.items()}
    hosts["node1"].on("sh -c * measure *", "writes 310\nmedian 3.1\np99 5.25\nsequential 412000000\n")
    hosts["node1"].on("sh -c * read-sysfs *")
    hosts["node3"].on("sh -c * measure *", status=5, stderr="/dev/sdb: Input/output error")
    said: list[str] = []
    one, two, three = await measure_disks(cluster_of(TRIANGLE, hosts), said.append)
    assert (str(one), one.speed) == ("node1:/dev/sdb", SLOW)
    assert one.without_cache == WithoutCache(missing="Linux cannot switch the write cache of this device")
    assert (two.speed, two.contents, hosts["node2"].ran) == (None, "signatures: ext4", [])
    assert "Input/output error" in three.failed
    assert len(said) == 2


async def test_a_disk_that_becomes_faster_by_itself_gets_no_advice_about_its_cache() -> None:
    host = FakeHost("node1").on("sh -s -- /dev/sdb", told("/dev/sdb")).on("sh -c * write-sysfs *")
    host.on("sh -c * read-sysfs *", "/sys/cache_type write back\n")
    output = "writes {}\nmedian 0.3\np99 0.6\nsequential 412000000\n"
    host.on("sh -c * measure *", output.format(2000), then=lambda: host.on("sh -c * measure *", output.format(3000)))
    (disk,) = await measure_disks(cluster_of(replace(TRIANGLE, nodes=TRIANGLE.nodes[:1]), {"node1": host}), print)
    seen = {one.what: one.seen for one in evaluate_measurements(measured(disk))}
    assert seen["synchronous writes without the write cache"] == "1.00 times"


async def test_a_disk_that_is_not_there_fails() -> None:
    missing = "\n@@ disk /dev/sdb\n/dev/sdb\nmissing\n"
    hosts = {node.name: FakeHost(node.name).on("sh -s -- /dev/sdb", missing) for node in TRIANGLE.nodes}
    checks = evaluate_measurements(measured(*await measure_disks(cluster_of(TRIANGLE, hosts), print)))
    assert {(one.verdict, one.seen) for one in checks} == {(Verdict.FAIL, "not measured: no such file")}


@pytest.mark.parametrize(
    ("disk", "wishes", "verdict"),
    [
        (MeasuredDisk("node1", SSD, FAST), {}, Verdict.PASS),
        (MeasuredDisk("node1", SSD, SLOW), {}, Verdict.WARN),
        (MeasuredDisk("node1", SSD, SLOW), {"disk_writes": 300}, Verdict.PASS),
        (MeasuredDisk("node1", SSD, FAST), {"disk_writes": 30000}, Verdict.FAIL),
        (MeasuredDisk("node1", replace(SSD, rotational=True), SLOW), {"disk_writes": 300000}, Verdict.PASS),
        (MeasuredDisk("node1", SSD, contents="an OSD"), {}, Verdict.PASS),
        (MeasuredDisk("node1", SSD, failed="Input/output error"), {}, Verdict.FAIL),
    ],
)
def test_verdicts(disk: MeasuredDisk, wishes: dict[str, int], verdict: Verdict) -> None:
    assert worst(evaluate_measurements(measured(disk, **wishes))) is verdict


def test_nothing_is_certified_where_no_disk_is_empty() -> None:
    found = measured(MeasuredDisk("node1", SSD, contents="signatures: ext4"))
    assert reports(found).text.splitlines()[0] == "triangle: nothing was measured"


def test_reports() -> None:
    found = measured(MeasuredDisk("node1", SSD, SLOW), MeasuredDisk("node2", SSD, contents="an OSD"))
    text, document, shown = reports(found)
    assert text.startswith("triangle: disks certified, with warnings\n\nnode1  /dev/sdb (870 EVO, S5, 1099.5 GB)\n")
    assert (
        "  310 synchronous writes/s, 3.1 ms each (99th percentile: 5.2), 412 MB/s sequential\n  slow for Ceph" in text
    )
    assert "  not measured: an OSD\n" in text
    assert "warn: node1:/dev/sdb: synchronous writes\n  expected at least 1000 a second, seen 310 a second" in text
    assert [disk["writes"] for disk in document["disks"]] == [310, None]
    assert "<td>/dev/sdb (870 EVO, S5, 1099.5 GB)</td><td>310 synchronous" in shown
    assert "<h2>Links</h2>" not in shown
