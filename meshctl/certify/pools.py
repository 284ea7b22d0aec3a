"""Measure the performance of Ceph pools, and the limits that disks and cables impose on it."""

import json
from collections.abc import Mapping
from dataclasses import replace
from functools import partial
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
from meshctl.topology.shared_network import encrypts_ceph

from .facts import MeasuredOsd, MeasuredPool, MeasuredPools
from .governor import compare_governor
from .measure import Say
from .parse import rbd_bench_rates
from .probes import percentile

_PROGRAM = Path(__file__).with_name("poolwrites.py").read_bytes()
_WRITES_OBJECTS = "certify writes test objects to the pools and then removes the objects"
_RBD_BENCH, _RBD_BENCH_DEADLINE = Path(__file__).with_name("rbd_bench.sh").read_bytes(), 300
_LARGE = 4 << 20
"""The bytes in a large request of `rbd_bench.sh`."""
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
    result = await host.run(argv, stdin=_PROGRAM, reason=_WRITES_OBJECTS, timeout=deadline)
    found = parse_output(host.name, argv, json.loads, result.stdout)
    where = homes(cluster.topology.nodes, dump.read(addresses), tree.read(buckets))
    classes = tree.read(places).classes
    written = [_pool(cluster, pool, found, where, classes) for pool in pools]
    measured = tuple([await _with_rbd_bench(cluster, one) for one in written])
    governor = await compare_governor(cluster, partial(_small_writes, host, pools[0].name))
    return MeasuredPools(measured, link=await link_rate(cluster.topology.nodes[0], host), governor=governor)


async def _small_writes(host: Host, pool: str) -> float:
    argv = ["python3", "-", str(_SECONDS), "small", pool]
    result = await host.run(argv, stdin=_PROGRAM, reason=_WRITES_OBJECTS, timeout=_DEADLINE + _SECONDS)
    return parse_output(host.name, argv, float, result.stdout)


async def _with_rbd_bench(cluster: Cluster, pool: MeasuredPool) -> MeasuredPool:
    """Return the pool's measurements with those that need an RBD image."""
    host = cluster.leader
    argv = ["sh", "-s", pool.name, host.name, "encrypted" if encrypts_ceph(cluster.topology) else "unencrypted"]
    result = await host.run(argv, stdin=_RBD_BENCH, reason="certify uses a test image", timeout=_RBD_BENCH_DEADLINE)
    rates = parse_output(host.name, argv, rbd_bench_rates, result.stdout)
    return replace(
        pool,
        reads=(_LARGE * rates["default"], _LARGE * rates["localize"]) if pool.copies > 1 else None,
        parallel=(rates["read"], rates["write"]),
        encryption=(_LARGE * rates["crc"], _LARGE * rates["secure"]) if rates.keys() >= {"crc", "secure"} else None,
    )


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
