"""Format the certification report as JSON. docs/how-to/certify.md explains the keys."""

from collections.abc import Mapping, Sequence
from dataclasses import asdict
from typing import Any

from meshctl.services.disks import figures

from .facts import (
    Cut,
    Governor,
    HostLoss,
    LinkFacts,
    Measured,
    MeasuredDisk,
    MeasuredPool,
    MeasuredPools,
    OverlayWay,
    Plugged,
    Way,
    WithoutCache,
)
from .failover import Pair
from .probes import Loss, percentile
from .verdicts import Check, Verdict, cable_checks, worst

PERCENTILES = {"p50": 0.5, "p90": 0.9, "p99": 0.99, "max": 1.0}


def as_json(measured: Measured, checks: Sequence[Check]) -> dict[str, Any]:
    """Return the report as a JSON object, without the `schema` key."""
    topology = measured.topology
    return {
        "ok": worst(checks) is not Verdict.FAIL,
        "cluster": topology.cluster,
        "thresholds": topology.certify.model_dump(),
        "links": [_link(measured, link, cable_checks(checks, link.cable)) for link in measured.links],
        "clocks": [asdict(clock) for clock in measured.clocks],
        "failover": None if measured.cuts is None else [_cut(measured, cut) for cut in measured.cuts],
        "disks": None if measured.disks is None else [_disk(disk) for disk in measured.disks],
        "pools": None if measured.pools is None else [_pool(measured.pools, pool) for pool in measured.pools.pools],
        "host_losses": None if measured.host_losses is None else [_host_loss(one) for one in measured.host_losses],
        "governor": _governor(measured.pools.governor) if measured.pools and measured.pools.governor else None,
        "overlay": None if measured.overlay is None else [_overlay(way) for way in measured.overlay],
        "checks": [_check(measured, check) for check in checks],
    }


def _link(measured: Measured, link: LinkFacts, checks: Sequence[Check]) -> dict[str, Any]:
    return {
        "cable": str(measured.topology.cables[link.cable]),
        "verdict": worst(checks),
        "ends": [_end(end) for end in link.ends],
        "ways": [_way(link, way, number) for number, way in enumerate(link.ways)],
    }


def _end(plugged: Plugged) -> dict[str, Any]:
    before, after = plugged.before, plugged.after
    return {
        "end": str(plugged.end),
        "mtu": before.mtu,
        "carrier": before.carrier,
        "speed": before.speed,
        "duplex": before.duplex,
        "errors": [before.errors, after.errors],
        "drops": [before.drops, after.drops],
        "carrier_changes": [before.carrier_changes, after.carrier_changes],
    }


def _way(link: LinkFacts, way: Way, number: int) -> dict[str, Any]:
    sent, arrived = link.arrived(number)
    latency = {name: round(percentile(way.rtts, share), 3) for name, share in PERCENTILES.items()} if way.rtts else None
    return {
        "from": str(way.source),
        "to": str(way.target),
        "mtu_passes": way.full,
        "lost_percent": round(way.lost, 2),
        "sent": sent,
        "arrived": arrived,
        "latency_ms": latency,
        "mbit": None if way.throughput.mbit is None else round(way.throughput.mbit, 1),
        "retransmits": way.throughput.retransmits,
        "not_measured": way.throughput.missing,
    }


def _cut(measured: Measured, cut: Cut) -> dict[str, Any]:
    return {
        "cable": str(measured.topology.cables[cut.cable]),
        "planned": cut.planned,
        "skipped": cut.skipped,
        "failed": cut.failed,
        "far_end_kept_carrier": cut.far_carrier,
        "took": dict(cut.took or {}),
        "down": _losses(cut.down),
        "up": _losses(cut.up),
    }


def _disk(found: MeasuredDisk) -> dict[str, Any]:
    disk = found.disk
    return {
        "node": found.node,
        "path": disk.path,
        "model": disk.model,
        "serial": disk.serial,
        "size": disk.size,
        "rotational": disk.rotational,
        **figures(found.speed, disk),
        "not_measured": found.failed or found.contents,
        "without_cache": _without_cache(found.without_cache) if found.without_cache else None,
    }


def _without_cache(found: WithoutCache) -> dict[str, Any]:
    return {
        "writes": round(found.speed.writes, 1) if found.speed else None,
        "sequential": round(found.speed.sequential) if found.speed else None,
        "not_measured": found.missing,
    }


def _governor(found: Governor) -> dict[str, Any]:
    return {
        "names": list(found.names),
        "writes": found.writes and round(found.writes, 1),
        "with_performance": found.with_performance and round(found.with_performance, 1),
        "not_measured": found.missing,
    }


def _overlay(way: OverlayWay) -> dict[str, Any]:
    return {
        "from": way.source,
        "to": way.target,
        "mbit": way.throughput.mbit and round(way.throughput.mbit, 1),
        "bytes_per_cpu_second": way.per_cpu_second and round(way.per_cpu_second),
        "not_measured": way.throughput.missing,
    }


def _pool(found: MeasuredPools, pool: MeasuredPool) -> dict[str, Any]:
    osds = [
        {
            "id": osd.id,
            "node": osd.node,
            "device_class": osd.device_class,
            "commit_ms": round(osd.commit, 3),
            "sequential": round(osd.sequential),
        }
        for osd in pool.osds
    ]
    return {
        "name": pool.name,
        "copies": pool.copies,
        "writes": round(pool.speed.writes, 1),
        "latency_ms": {"p50": round(pool.speed.median, 3), "p99": round(pool.speed.p99, 3)},
        "sequential": round(pool.speed.sequential),
        "disks_allow": round(pool.disks_allow),
        "cable_allows": round(found.link) or None,
        "slowest": pool.slowest.id if pool.slowest else None,
        "osds": osds,
        "reads": _rates(("primary", "nearest"), pool.reads),
        "parallel": _rates(("reads", "writes"), pool.parallel),
        "encryption": _rates(("without", "with"), pool.encryption),
    }


def _rates(names: Sequence[str], rates: Sequence[float] | None) -> dict[str, int] | None:
    return dict(zip(names, map(round, rates), strict=True)) if rates else None


def _host_loss(loss: HostLoss) -> dict[str, Any]:
    return {**asdict(loss), "stall": round(loss.stall, 1), "restart": loss.restart and round(loss.restart, 1)}


def _losses(losses: Mapping[Pair, Loss] | None) -> list[dict[str, Any]] | None:
    if losses is None:
        return None
    return [
        {"pair": list(pair), "lost": loss.lost, "ms": round(loss.ms), "ttl": loss.ttl} for pair, loss in losses.items()
    ]


def _check(measured: Measured, check: Check) -> dict[str, Any]:
    cable = None if check.cable is None else str(measured.topology.cables[check.cable])
    return {**asdict(check), "cable": cable, "verdict": str(check.verdict)}
