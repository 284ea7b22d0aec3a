"""Benchmark writes to Ceph pools and OSDs. This program runs on a host and needs only librados.

The program is started as `python3 - SECONDS OSD,OSD… POOL…` and prints a JSON object. The key "pools" contains the
duration of each small write, the rate of large writes, and the commit latency of each OSD. The key "osds" contains the
write rate of each OSD alone. Times are in seconds, and rates are in bytes per second.

With `small` instead of the OSDs, the program prints only the number of small writes per second in the first pool.

The test objects are in a separate RADOS namespace and are removed afterwards. Each run also removes any test objects
that an interrupted run left behind.
"""

import json
import os
import signal
import sys
import time
from collections import deque
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from typing import Any

NAMESPACE = "meshctl-certify"
SMALL, LARGE = 4 << 10, 4 << 20
OBJECTS = 64
"""The number of test objects, enough to spread over all disks of a pool. The large objects total 256 MiB."""

AT_ONCE = 4
"""The number of concurrent large writes, which saturates a disk or cable without stalling other clients."""

BENCH = 64 << 20
"""The number of bytes that each OSD writes and removes in its own benchmark."""

COUNTERS = ("txc_commit_lat", "commit_lat")
"""The names of BlueStore's commit latency counter. Ceph 18 and later use the first name."""

OSD_SECONDS = 30


def small(pool: Any, seconds: float) -> list[float]:
    """Issue small synchronous writes one at a time, and return the duration of each."""
    data, took = os.urandom(SMALL), list[float]()
    began = last = time.monotonic()
    while last - began < seconds:
        pool.write(f"small-{len(took) % OBJECTS}", data)
        now = time.monotonic()
        took.append(now - last)
        last = now
    return took


def large(pool: Any, seconds: float) -> float:
    """Write large objects, and return the rate in bytes per second."""
    data, pending, written = os.urandom(LARGE), deque[Any](), 0
    began = time.monotonic()
    while written < OBJECTS and time.monotonic() - began < seconds:
        if len(pending) == AT_ONCE:
            finish(pending.popleft())
        pending.append(pool.aio_write_full(f"large-{written}", data))
        written += 1
    for one in pending:
        finish(one)
    return written * LARGE / (time.monotonic() - began)


def finish(write: Any) -> None:
    """Wait for an asynchronous write, and raise OSError if it failed. librados itself only returns an error code."""
    write.wait_for_complete()
    if (status := write.get_return_value()) < 0:
        raise OSError(-status, os.strerror(-status))


def clean(pool: Any) -> None:
    """Remove all test objects from the pool, which must be opened with the benchmark's RADOS namespace."""
    for name in [one.key for one in pool.list_objects()]:
        pool.remove_object(name)


def tell(cluster: Any, osd: int, command: Mapping[str, Any]) -> Any:
    """Send a command to an OSD, and return its JSON reply, or None if the command failed."""
    status, output, _ = cluster.osd_command(osd, json.dumps({"format": "json", **command}), b"", timeout=OSD_SECONDS)
    return None if status else json.loads(output)


def commits(cluster: Any, osds: Iterable[int]) -> dict[int, tuple[int, float]]:
    """Return each OSD's number of commits and their total duration in seconds."""
    found = {}
    for osd in osds:
        reply = tell(cluster, osd, {"prefix": "perf dump", "logger": "bluestore"}) or {}
        counters = reply.get("bluestore", {})
        if counter := next((counters[name] for name in COUNTERS if name in counters), None):
            found[osd] = counter["avgcount"], counter["sum"]
    return found


@contextmanager
def opened(cluster: Any, name: str) -> Iterator[Any]:
    """Open the benchmark's namespace in a pool, and remove the test objects afterwards."""
    pool = cluster.open_ioctx(name)
    pool.set_namespace(NAMESPACE)
    clean(pool)
    try:
        yield pool
    finally:
        clean(pool)
        pool.close()


def small_rate(cluster: Any, name: str, seconds: float) -> float:
    """Return the number of small synchronous writes per second in one pool."""
    with opened(cluster, name) as pool:
        took = small(pool, seconds)
    return len(took) / sum(took)


def measure(cluster: Any, name: str, osds: Iterable[int], seconds: float) -> dict[str, Any]:
    """Benchmark one pool."""
    with opened(cluster, name) as pool:
        before = commits(cluster, osds)
        took = small(pool, seconds)
        after = commits(cluster, osds)
        rate = large(pool, seconds)
    spent = {osd: (count - before[osd][0], total - before[osd][1]) for osd, (count, total) in after.items()}
    return {"took": took, "large": rate, "commits": {osd: total / n for osd, (n, total) in spent.items() if n}}


def bench(cluster: Any, osd: int) -> float | None:
    """Return the write rate of a single OSD in bytes per second, or None if its benchmark failed."""
    reply = tell(cluster, osd, {"prefix": "bench", "count": BENCH, "size": LARGE})
    return reply["bytes_per_sec"] if reply else None


def report(cluster: Any, seconds: float, osds: Iterable[int], pools: Iterable[str]) -> dict[str, Any]:
    """Benchmark all given pools and OSDs, and return the results."""
    found = {name: measure(cluster, name, osds, seconds) for name in pools}
    return {"pools": found, "osds": {osd: bench(cluster, osd) for osd in osds}}


def main(seconds: str, osds: str, *pools: str) -> None:
    """Connect to Ceph, run the benchmarks and print the results as JSON."""
    import rados  # type: ignore[import-not-found]  # noqa: PLC0415  (only hosts have it)

    signal.signal(signal.SIGTERM, lambda *_: sys.exit("stopped"))
    settings = {"client_mount_timeout": "10", "rados_osd_op_timeout": str(OSD_SECONDS)}
    with rados.Rados(conffile="/etc/ceph/ceph.conf", name="client.admin", conf=settings) as cluster:
        if osds == "small":
            json.dump(small_rate(cluster, pools[0], float(seconds)), sys.stdout)
        else:
            json.dump(report(cluster, float(seconds), [int(osd) for osd in osds.split(",")], pools), sys.stdout)


if __name__ == "__main__":
    main(*sys.argv[1:])
