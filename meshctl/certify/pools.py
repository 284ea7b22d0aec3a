"""Measure the performance of Ceph pools, and the limits that disks and cables impose on it."""

import json
import re
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

from meshctl.contract.cluster import Cluster
from meshctl.errors import CommandError, CommandTimeout
from meshctl.host.base import Host
from meshctl.roles.ceph_osd.parse import places
from meshctl.services.ceph import OSD_DUMP, OSD_TREE, STATUS, survey
from meshctl.services.ceph.fsid import configured_fsid
from meshctl.services.ceph.osdmap import addresses, buckets, homes, osds_by_uuid
from meshctl.services.ceph.rebalance import link_rate
from meshctl.services.disks import Speed
from meshctl.services.parsing import parse_output, parser
from meshctl.topology.cephpools import Pool, rbd_pools, replicas

from .facts import MeasuredOsd, MeasuredPool, MeasuredPools
from .measure import Say
from .probes import percentile

_PROGRAM = Path(__file__).with_name("poolwrites.py").read_bytes()
_READS, _READ_DEADLINE = Path(__file__).with_name("reads.sh").read_bytes(), 300
_SECONDS = 3
_DEADLINE = 60.0
"""The seconds allowed for reading counters and removing test objects, in addition to the measurement time."""


async def measure_pools(cluster: Cluster, say: Say) -> MeasuredPools | None:
    """Measure the RBD pools from the first host. Return None if Ceph is not set up yet."""
    host = cluster.leader
    if not await configured_fsid(host):
        return None
    try:
        return await _measure(cluster, host, say)
    except (CommandError, CommandTimeout) as error:
        return MeasuredPools(missing=error.message)


async def _measure(cluster: Cluster, host: Host, say: Say) -> MeasuredPools:
    status, dump, tree = await survey(host, STATUS, OSD_DUMP, OSD_TREE)
    if busy := status.read(unclean):
        return MeasuredPools(missing=f"not all placement groups are active+clean: {busy}")
    if low := status.read(full):
        return MeasuredPools(missing=f"there may not be enough space for the test data: {low}")
    up = sorted(osd.id for osd in dump.read(osds_by_uuid).values() if osd.up)
    pools = rbd_pools(cluster.topology)
    say(f"writing to {', '.join(pool.name for pool in pools)} for a few seconds")
    argv = ["python3", "-", str(_SECONDS), ",".join(map(str, up)), *(pool.name for pool in pools)]
    deadline = _DEADLINE + len(pools) * 4 * _SECONDS + len(up) * 2
    result = await host.run(
        argv,
        stdin=_PROGRAM,
        reason="certify writes test objects to the pools and then removes the objects",
        timeout=deadline,
    )
    found = parse_output(host.name, argv, json.loads, result.stdout)
    where = homes(cluster.topology.nodes, dump.read(addresses), tree.read(buckets))
    classes = tree.read(places).classes
    written = [_pool(cluster, pool, found, where, classes) for pool in pools]
    measured = [replace(one, reads=await _reads(host, one.name)) if one.copies > 1 else one for one in written]
    return MeasuredPools(tuple(measured), link=await link_rate(cluster.topology.nodes[0], host))


async def _reads(host: Host, pool: str) -> tuple[float, float]:
    argv = ["sh", "-s", pool, host.name]
    result = await host.run(argv, stdin=_READS, reason="certify reads a test image", timeout=_READ_DEADLINE)
    return parse_output(host.name, argv, read_rates, result.stdout)


@parser
def read_rates(output: str) -> tuple[float, float]:
    """Return the two rates that `reads.sh` has measured with requests of 4 MiB, in bytes per second."""
    primary, nearest = (float(rate) * (4 << 20) for rate in re.findall(r"ops/sec: +([\d.]+)", output))
    return primary, nearest


def _pool(
    cluster: Cluster, pool: Pool, found: Mapping[str, Any], where: Mapping[int, str], classes: Mapping[int, str]
) -> MeasuredPool:
    measured = found["pools"][pool.name]
    took = [1000 * seconds for seconds in measured["took"]]
    speed = Speed(1000 * len(took) / sum(took), percentile(took, 0.5), percentile(took, 0.99), measured["large"])
    osds = tuple(
        MeasuredOsd(
            int(osd), where.get(int(osd), ""), classes.get(int(osd), ""), 1000 * seconds, found["osds"][osd] or 0
        )
        for osd, seconds in measured["commits"].items()
        if pool.stated.device_class in {None, classes.get(int(osd))}
    )
    return MeasuredPool(pool.name, replicas(cluster.topology, pool), speed, osds)


@parser
def full(status: str) -> str:
    """Return the health checks in `ceph status` about full or nearly full OSDs and pools, such as OSD_NEARFULL."""
    return ", ".join(name for name in json.loads(status)["health"]["checks"] if "FULL" in name)


@parser
def unclean(status: str) -> str:
    """Summarise the placement groups in `ceph status` that are not active+clean. Scrubbing counts as clean."""
    states = json.loads(status)["pgmap"].get("pgs_by_state", [])
    return ", ".join(
        f"{one['count']} {one['state_name']}" for one in states if not one["state_name"].startswith("active+clean")
    )
