"""Ceph's pools: what is written, that nothing of it stays, and which disk is named."""

import errno
import json
from collections.abc import Iterator
from dataclasses import dataclass, field
from types import SimpleNamespace
from typing import Any

import pytest

from meshctl.certify import poolwrites
from meshctl.certify.facts import Measured, MeasuredOsd, MeasuredPool, MeasuredPools
from meshctl.certify.pools import measure_pools, unclean
from meshctl.certify.verdicts import Verdict
from meshctl.services.disks import Speed
from tests.clusters import cluster_of
from tests.fakes.ceph import FSID, CephHost, World
from tests.unit.certify.measurements import TRIANGLE, faults, reports

SPEED = Speed(310, 3.2, 8.1, 2.1e8)


@dataclass
class Pool:
    """An IoCtx of librados: objects by namespace."""

    objects: dict[str, set[str]]
    namespace: str = ""
    broken: bool = False
    status: int = 0
    """Of large writes."""
    written: set[str] = field(default_factory=set)

    def set_namespace(self, name: str) -> None:
        self.namespace = name

    def write(self, name: str, data: bytes) -> None:
        if self.broken:
            raise OSError("full")
        assert len(data) == poolwrites.SMALL
        self.written.add(name)
        self.objects.setdefault(self.namespace, set()).add(name)

    def aio_write_full(self, name: str, data: bytes) -> Any:
        assert len(data) == poolwrites.LARGE
        self.objects[self.namespace].add(name)
        return SimpleNamespace(wait_for_complete=lambda: None, get_return_value=lambda: self.status)

    def list_objects(self) -> Iterator[Any]:
        return iter([SimpleNamespace(key=name) for name in self.objects.get(self.namespace, ())])

    def remove_object(self, name: str) -> None:
        self.objects[self.namespace].remove(name)

    def close(self) -> None:
        pass


@dataclass
class Rados:
    """A cluster with an OSD that answers, and one that doesn't."""

    pool: Pool
    commits: int = 0

    def open_ioctx(self, _name: str) -> Pool:
        return self.pool

    def osd_command(self, osd: int, command: str, _data: bytes, *, timeout: int) -> tuple[int, bytes, str]:
        assert timeout
        if osd:
            return -110, b"", "timed out"
        self.commits += 10
        if json.loads(command)["prefix"] == "bench":
            return 0, b'{"bytes_per_sec": 150000000}', ""
        counter = {"avgcount": self.commits, "sum": self.commits * 0.002, "avgtime": 0.002}
        return 0, json.dumps({"bluestore": {"txc_commit_lat": counter}}).encode(), ""


def test_nothing_that_was_written_stays() -> None:
    pool = Pool({"": {"rbd_directory"}, poolwrites.NAMESPACE: {"left by a killed run"}})
    found = poolwrites.measure(Rados(pool), "incus", [0, 1], 0.05)
    assert pool.objects == {"": {"rbd_directory"}, poolwrites.NAMESPACE: set()}
    assert len(pool.written) == poolwrites.OBJECTS
    assert found["took"]
    assert found["large"] > 0
    assert found["commits"] == {0: pytest.approx(0.002)}


def test_nothing_stays_of_the_small_writes_alone() -> None:
    pool = Pool({})
    assert poolwrites.small_rate(Rados(pool), "incus", 0.05) > 0
    assert pool.objects == {poolwrites.NAMESPACE: set()}


def test_nothing_stays_of_a_write_that_fails() -> None:
    pool = Pool({poolwrites.NAMESPACE: {"small-0"}}, broken=True)
    with pytest.raises(OSError, match="full"):
        poolwrites.measure(Rados(pool), "incus", [0], 0.05)
    assert pool.objects == {poolwrites.NAMESPACE: set()}


def test_large_writes_that_fail_are_no_measurement() -> None:
    pool = Pool({}, status=-errno.EDQUOT)
    with pytest.raises(OSError, match="quota"):
        poolwrites.measure(Rados(pool), "incus", [0], 0.05)
    assert pool.objects == {poolwrites.NAMESPACE: set()}


def test_what_the_host_prints() -> None:
    found = poolwrites.report(Rados(Pool({})), 0.01, [0, 1], ["incus"])
    assert found["osds"] == {0: 150000000, 1: None}
    assert list(found["pools"]["incus"]["commits"]) == [0]


@pytest.fixture
def hosts() -> list[CephHost]:
    world = World(hosts={0: "node1", 1: "node2", 2: "node3"}, classes={2: "ssd"})
    clean = {"pgs_by_state": [{"state_name": "active+clean+scrubbing", "count": 33}]}
    world.status = {"pgmap": clean, "health": {"checks": {"POOL_NO_REDUNDANCY": {}}}}
    for osd in world.hosts:
        world.add_osd(osd)
    made = [CephHost(name, world=world) for name in world.hosts.values()]
    made[0].on("grep -E *", f"fsid = {FSID}\n").on("cat -- /sys/class/net/*", "10000\n1000\n")
    return made


async def test_pools_are_measured_through_the_first_host(hosts: list[CephHost]) -> None:
    pool = {"took": [0.003] * 99 + [0.1], "large": 2e8, "commits": {"0": 0.001, "1": 0.001, "2": 0.0025}}
    answer = {"pools": {"incus": pool}, "osds": {"0": 1.5e8, "1": 1.5e8, "2": None}}
    hosts[0].on("python3 - 3 0,1,2 incus", json.dumps(answer))
    rates = {"default": 64, "localize": 128, "crc": 100, "secure": 75, "read": 9000, "write": 900}
    jobs = (f"{job} elapsed: 4   ops: 256   ops/sec: {rate}   bytes/sec: 256 MiB/s\n" for job, rate in rates.items())
    hosts[0].on("sh -s incus node1 unencrypted", "".join(jobs))
    for host in hosts:
        host.on("sh -c * read-sysfs *")
    found = await measure_pools(cluster_of(TRIANGLE, hosts), lambda _text: None)
    assert found
    (measured,) = found.pools
    assert (found.link, measured.copies, measured.disks_allow) == (1.25e8, 3, 1e8)
    assert measured.speed.median == pytest.approx(3)
    assert str(measured.slowest) == "osd.2 on node3"
    assert (measured.reads, measured.encryption) == ((256 << 20, 512 << 20), (400 << 20, 300 << 20))
    text, document, _ = reports(Measured(TRIANGLE, disks=(), pools=found), checks=())
    assert "419 MB/s, 315 MB/s with ceph.encryption\n  4 KiB, 16 at a time: 9000 reads/s, 900 writes/s\n" in text
    assert text.endswith("CPU governor\n  not compared: no host has a CPU governor that can be changed")
    assert document["pools"][0]["parallel"] == {"reads": 9000, "writes": 900}


async def test_a_cluster_that_copies_or_does_not_answer_is_left_alone(hosts: list[CephHost]) -> None:
    hosts[0].world.status = {"pgmap": {"pgs_by_state": [{"state_name": "active+undersized", "count": 2}]}}
    found = await measure_pools(cluster_of(TRIANGLE, hosts), lambda _text: None)
    assert found == MeasuredPools(missing="not all placement groups are active+clean: 2 active+undersized")
    hosts[0].world.refused["status"] = 110
    found = await measure_pools(cluster_of(TRIANGLE, hosts), lambda _text: None)
    assert found
    assert found.missing
    assert hosts[0].ran == []


async def test_nothing_is_written_to_disks_that_are_nearly_full(hosts: list[CephHost]) -> None:
    hosts[0].world.status["health"]["checks"]["OSD_NEARFULL"] = {}
    found = await measure_pools(cluster_of(TRIANGLE, hosts), lambda _text: None)
    assert found == MeasuredPools(missing="there may not be enough space for the test data: OSD_NEARFULL")
    assert hosts[0].ran == []


async def test_before_there_is_a_ceph(hosts: list[CephHost]) -> None:
    hosts[0].on("grep -E *", status=2)
    assert await measure_pools(cluster_of(TRIANGLE, hosts), lambda _text: None) is None


def test_states_that_are_in_order() -> None:
    assert unclean('{"pgmap": {"pgs_by_state": [{"state_name": "active+clean", "count": 33}]}}') == ""


def measured(*commits: tuple[str, float]) -> Measured:
    osds = tuple(MeasuredOsd(i, f"node{i + 1}", kind, ms, 1.5e8) for i, (kind, ms) in enumerate(commits))
    return Measured(TRIANGLE, disks=(), pools=MeasuredPools((MeasuredPool("incus", 3, SPEED, osds),), 1.25e9))


def test_the_weakest_member_is_named() -> None:
    assert faults(measured(("ssd", 0.3), ("ssd", 0.4), ("ssd", 0.3))) == []
    assert faults(measured(("hdd", 8), ("hdd", 9), ("hdd", 8))) == []
    slow, late = faults(measured(("ssd", 0.3), ("ssd", 4), ("ssd", 0.3)))
    assert (slow.verdict, slow.seen) == (Verdict.WARN, "osd.1 on node2 250")
    assert late.seen == "osd.1 on node2 takes 4 ms, others 0.3"


def test_reports() -> None:
    text, document, shown = reports(measured(("ssd", 0.3), ("ssd", 0.4), ("ssd", 0.3)))
    assert "pool incus\n  310 synchronous writes/s, 3.2 ms each (99th percentile: 8.1), 210 MB/s sequential\n" in text
    assert "  slowest disk: osd.1 on node2, 0.4 ms for a write, 150 MB/s\n" in text
    assert text.endswith("  disks allow 150 MB/s with 3 copies, one cable allows 1250 MB/s")
    assert "<td>incus</td><td>310 synchronous writes/s" in shown
    assert document["pools"][0]["slowest"] == 1
    missing = Measured(TRIANGLE, disks=(), pools=MeasuredPools(missing="no quorum"))
    assert [one.verdict for one in faults(missing)] == [Verdict.UNMEASURED]
    assert "Ceph's pools: not measured: no quorum" in reports(missing).text
