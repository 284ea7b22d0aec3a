"""The test containers of certify, which run `workload.sh`, and the evaluation of their reports."""

import re
from collections.abc import AsyncIterator, Iterable, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass
from itertools import groupby, pairwise
from pathlib import Path

from meshctl.contract.cluster import Cluster
from meshctl.host.base import Host

PROJECT = "meshctl-drill"
_MARKER = "user.meshctl.drill"
_SECONDS = 180
_REASON = "certify needs test instances"
_DELETE = f"""[ "$(incus project get {PROJECT} {_MARKER} 2>/dev/null)" = true ] || exit 0
echo yes | incus project delete --force {PROJECT}"""
# Incus may not answer while a host is lost, so the reports are read from the memory of the containers.
REPORTS = f"""for group in /sys/fs/cgroup/lxc.payload.{PROJECT}_*; do
    read -r pid <"$group/cgroup.procs" && tail -n "$1" "/proc/$pid/root/run/reports"
done 2>/dev/null; :"""
_REPORT = re.compile(r"^(\S+) \S+ ([0-9a-f]{8}) root \d+ (\d+) ([\d.]+)\n", re.MULTILINE)


@dataclass(frozen=True, slots=True, order=True)
class Report:
    """A container's acknowledgement that a record is on its disk."""

    mac: str
    boot: str
    number: int
    uptime: float


@asynccontextmanager
async def running_writers(cluster: Cluster) -> AsyncIterator[None]:
    """Run a container, named after its host, on each host. Those of an interrupted run are deleted first."""
    host, delete = cluster.leader, ["sh", "-c", _DELETE]
    await host.run(delete, reason="an earlier drill may have left test instances", timeout=_SECONDS)
    try:
        await host.run(["incus", "project", "create", "-q", PROJECT, "-c", f"{_MARKER}=true"], reason=_REASON)
        script, workload = (Path(__file__).with_name(name).read_text() for name in ("image.sh", "workload.sh"))
        await host.run(["sh", "-c", script, "sh", PROJECT], stdin=workload.encode(), reason=_REASON, timeout=_SECONDS)
        for node in cluster.topology.instance_hosts:  # Incus cannot unpack one image for several hosts at once.
            await _launch(cluster, cluster.host(node))
        yield
    finally:
        await host.run(delete, reason="the test instances are no longer needed", timeout=_SECONDS)


def container_name(node: str) -> str:
    """Return the name of the test container that is started on a host."""
    return f"on-{node}"


async def _launch(cluster: Cluster, host: Host) -> None:
    incus = cluster.topology.incus
    place = ["--project", PROJECT, "--target", host.name, "-s", incus.remote_pool, "-n", incus.network]
    await host.run(
        ["incus", "launch", "-q", "workload", container_name(host.name), *place], reason=_REASON, timeout=_SECONDS
    )

    async def silent() -> str:
        return "" if await reports(host, last=True) else "it has written nothing"

    await host.until("the test instance", silent, timeout=_SECONDS)


async def reports(host: Host, *, last: bool = False) -> list[Report]:
    """Return all reports, or only the latest one, of each test container that runs on a host."""
    return parse_reports((await host.query(["sh", "-c", REPORTS, "sh", "1" if last else "+1"])).stdout)


def parse_reports(text: str) -> list[Report]:
    return [Report(mac, boot, int(number), float(uptime)) for mac, boot, number, uptime in _REPORT.findall(text)]


def longest_stall(found: Iterable[Report]) -> float:
    """Return the longest time between two writes of one boot of a container, in seconds."""
    boots = (list(own) for _, own in groupby(sorted(found), key=lambda one: one.boot))
    return max((later.uptime - earlier.uptime for own in boots for earlier, later in pairwise(own)), default=0)


async def count_lost(cluster: Cluster, host: Host, acknowledged: Sequence[Report]) -> int:
    """Return how many acknowledged records are on none of the containers' disks. The read bypasses the cache."""
    stored: set[str] = set()
    for node in cluster.topology.instance_hosts:
        read = ["dd", "if=/mnt/root/records", "iflag=direct", "bs=1M", "status=none"]
        argv = ["incus", "exec", "-n", "--project", PROJECT, container_name(node.name), "--", *read]
        stored |= set((await host.query(argv, timeout=_SECONDS)).stdout.splitlines())
    return sum(f"{one.number} {one.boot}" not in stored for one in acknowledged)
