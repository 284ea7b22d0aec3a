"""The governor and a disk's write cache are changed only for a measurement. The scripts run on a copy of /sys."""

import re
import subprocess
from dataclasses import dataclass, field, replace
from pathlib import Path

import pytest

from meshctl.certify.facts import Governor, Measured, MeasuredDisk, MeasuredPools, WithoutCache
from meshctl.certify.governor import CPUFREQ, compare_governor
from meshctl.certify.verdicts import Verdict
from meshctl.certify.write_cache import measure_without_cache
from meshctl.errors import CommandError, ConnectionLost
from meshctl.host.base import Result
from meshctl.host.fake import FakeHost
from meshctl.services.disks import DiskFacts, Speed
from tests.clusters import cluster_of
from tests.unit.certify.measurements import TRIANGLE, faults, reports

DISK = DiskFacts("/dev/disk/by-id/ata-disk", "/dev/sdb", "block", 1 << 40, readable=True, rotational=True)
CACHE_TYPE = "sdb/device/scsi_disk/2:0:0:0/cache_type"
GOVERNOR, PREFERENCE = "policy0/scaling_governor", "policy0/energy_performance_preference"
SLOW, FAST = Speed(100, 10, 20, 2e8), Speed(900, 1.1, 3, 1.9e8)


@dataclass
class SysfsHost(FakeHost):
    """A host that really runs the scripts for /sys, and keeps the command of its watchdog."""

    watchdog: list[str] = field(default_factory=list)
    is_connected: bool = True

    def _answer(self, argv, ok):
        if not self.is_connected:
            raise ConnectionLost(self.name, "the connection was lost")
        if argv[3] not in {"read-sysfs", "write-sysfs"}:
            return super()._answer(argv, ok)
        done = subprocess.run(argv, capture_output=True, text=True, check=False)
        if done.returncode:
            raise CommandError(self.name, argv, done.returncode, done.stderr)
        return Result(tuple(argv), 0, done.stdout, done.stderr)

    async def safeguard(self, argv, **_options):
        """Start or stop the watchdog. systemd turns two dollars into one."""
        self.watchdog = [word.replace("$$", "$") for word in argv[7:]]


def write(path, value):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(f"{value}\n")
    return path


def read(path):
    return path.read_text().strip()


@pytest.fixture
def host():
    return SysfsHost("node1")


@pytest.fixture
def cluster(host):
    others = {name: FakeHost(name).on("sh -c * read-sysfs *") for name in ("node2", "node3")}
    return cluster_of(TRIANGLE, {"node1": host, **others})


async def test_the_governor_and_what_the_kernel_resets_with_it_are_restored(cluster, host, tmp_path):
    governor, preference = write(tmp_path / GOVERNOR, "powersave"), write(tmp_path / PREFERENCE, "balance_power")

    async def writes():
        if read(governor) == "performance":
            write(preference, "performance")
            return 600
        return 400

    assert await compare_governor(cluster, writes, str(tmp_path)) == Governor(("powersave",), 400, 600)
    assert (read(governor), read(preference), host.watchdog) == ("powersave", "balance_power", [])


async def test_the_governor_is_restored_after_a_failed_measurement(cluster, tmp_path):
    governor = write(tmp_path / GOVERNOR, "schedutil")

    async def writes():
        if read(governor) == "performance":
            raise CommandError("node1", ["python3"], 1, "timed out")
        return 400

    assert "timed out" in (await compare_governor(cluster, writes, str(tmp_path))).missing
    assert read(governor) == "schedutil"


async def test_the_watchdog_restores_the_governor_after_a_lost_connection(cluster, host, tmp_path):
    governor = write(tmp_path / GOVERNOR, "ondemand")

    async def writes():
        host.is_connected = read(governor) != "performance"
        return 400

    with pytest.raises(ConnectionLost):
        await compare_governor(cluster, writes, str(tmp_path))
    assert read(governor) == "performance"
    subprocess.run(host.watchdog, check=True)  # noqa: ASYNC221
    assert read(governor) == "ondemand"


async def test_hosts_at_full_speed_are_not_compared(cluster, host, tmp_path):
    write(tmp_path / GOVERNOR, "performance")
    found = await compare_governor(cluster, pytest.fail, str(tmp_path))
    assert (found, host.ran) == (Governor(missing="the hosts already use the governor performance"), [])


async def test_the_write_cache_is_disabled_only_during_the_measurement(host, tmp_path):
    cache, seen = write(tmp_path / CACHE_TYPE, "write back"), []
    output = "writes 900\nmedian 1.1\np99 3\nsequential 190000000\n"
    host.on("sh -c * measure *", output, then=lambda: seen.append((read(cache), bool(host.watchdog))))
    assert await measure_without_cache(host, DISK, str(tmp_path)) == WithoutCache(FAST, str(cache))
    assert (seen, read(cache), host.watchdog) == ([("write through", True)], "write back", [])


@pytest.mark.parametrize("cache_type", ["write through", "none"])
async def test_a_disabled_write_cache_is_never_enabled(host, tmp_path, cache_type):
    write(tmp_path / CACHE_TYPE, cache_type)
    found = await measure_without_cache(host, DISK, str(tmp_path))
    assert (found, host.ran) == (WithoutCache(missing=f"the cache type is already `{cache_type}`"), [])


async def test_the_write_cache_of_the_disk_around_a_partition_is_left_alone(host, tmp_path):
    write(tmp_path / CACHE_TYPE, "write back")
    found = await measure_without_cache(host, replace(DISK, real="/dev/sdb3"), str(tmp_path))
    assert (found.speed, host.ran) == (None, [])


async def test_a_disk_that_ignores_the_switch_is_not_measured(host, tmp_path):
    cache = write(tmp_path / CACHE_TYPE, "write back")
    host.on("sh -c * measure *", then=pytest.fail)
    start = host.safeguard

    async def ignore_writes(argv):
        cache.unlink()
        cache.symlink_to("/dev/null")
        await start(argv)

    host.safeguard = ignore_writes
    assert "does not accept the value" in (await measure_without_cache(host, DISK, str(tmp_path))).missing


def comparisons(cache, speed=FAST, with_performance=600):
    disk = MeasuredDisk("node1", DISK, SLOW, without_cache=WithoutCache(speed, str(cache)))
    pools = MeasuredPools(governor=Governor(("powersave",), 400, with_performance))
    return Measured(TRIANGLE, disks=(disk,), pools=pools)


def test_only_a_large_gain_is_advised_and_the_advice_applies_it(tmp_path):
    cache, governor = write(tmp_path / CACHE_TYPE, "write back"), write(tmp_path / GOVERNOR, "powersave")
    assert faults(comparisons(cache, replace(SLOW, writes=120), 480)) == []
    for warning in faults(comparisons(cache)):
        assert warning.verdict is Verdict.WARN
        command = re.search("`(.*)`", warning.advice)[1].replace(CPUFREQ, str(tmp_path))
        subprocess.run(["sh", "-c", command], check=True, capture_output=True)
    assert (read(cache), read(governor)) == ("write through", "performance")


def test_the_reports_show_both_comparisons():
    text, document, html = reports(comparisons(Path("/sys/class/block", CACHE_TYPE)))
    for shown in (text, html):
        assert "without the write cache: 900 synchronous writes/s" in shown
        assert "400 synchronous writes/s with powersave, 600 with performance" in shown
    assert (document["disks"][0]["without_cache"]["writes"], document["governor"]["with_performance"]) == (900, 600)
