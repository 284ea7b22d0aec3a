"""Measure the empty disks of the topology. No other disk is written to."""

from meshctl.contract.cluster import Cluster
from meshctl.errors import CommandError, CommandTimeout
from meshctl.host.base import Host
from meshctl.services.disks import DiskFacts, Verdict, describe, judge_disk, measure, read_disks, unmeasurable
from meshctl.topology import Node

from .facts import MeasuredDisk
from .measure import Say
from .write_cache import measure_without_cache


async def measure_disks(cluster: Cluster, say: Say) -> tuple[MeasuredDisk, ...]:
    """Measure the speed of the empty disks on all hosts in parallel.

    Each host tests one disk at a time, because its disks may share a disk controller.
    """

    async def one(node: Node, host: Host) -> list[MeasuredDisk]:
        found = await read_disks(host, cluster.topology.devices(node.name), users=True)
        return [await _measure(host, disk, say) for disk in found.values()]

    return tuple(disk for disks in (await cluster.each(one)).values() for disk in disks)


async def _measure(host: Host, disk: DiskFacts, say: Say) -> MeasuredDisk:
    if judge_disk(disk, None) in {Verdict.MISSING, Verdict.UNUSABLE}:
        return MeasuredDisk(host.name, disk, failed=describe(disk))
    if contents := unmeasurable(disk):
        return MeasuredDisk(host.name, disk, contents=contents)
    say(f"{host.name}: measuring {disk.title}, which is empty")
    try:
        speed = await measure(host, disk)
        without_cache = await measure_without_cache(host, disk)
        if without_cache.speed:  # A disk that merely became faster meanwhile must not seem faster without its cache.
            speed = max(speed, await measure(host, disk), key=lambda one: one.writes)
    except (CommandError, CommandTimeout) as error:
        return MeasuredDisk(host.name, disk, failed=error.message)
    return MeasuredDisk(host.name, disk, speed, without_cache=without_cache)
