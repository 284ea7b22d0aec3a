"""Compare the measurements with the thresholds in the topology."""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from enum import StrEnum

from meshctl.services import disks
from meshctl.topology import Cable, Topology

from .facts import (
    Clock,
    Cut,
    Governor,
    HostLoss,
    LinkFacts,
    Measured,
    MeasuredDisk,
    MeasuredPool,
    MeasuredPools,
    Nic,
    OverlayWay,
    Plugged,
    Way,
)
from .governor import CPUFREQ, PERFORMANCE
from .probes import Loss, percentile
from .write_cache import DISABLED

CARRIED = 0.7
"""The default fraction of a NIC's speed that TCP must reach, allowing for headers and a busy host."""

NOTICED = 100.0
"""The milliseconds allowed for computing and installing a new route after a failure is detected."""

LAGS = 3.0
"""A disk is reported if it is this many times slower than the other disks of its device class."""

WORTHWHILE = 1.25
"""Another governor or a disabled write cache is advised if synchronous writes are this many times as fast with it."""

STALL, STOCK_STALL = 10, 60
"""The seconds of a stall above which the drill warns, with and without `ceph.fast_failover`."""

UNPLANNED, PLANNED = "cut", "planned cut"
LOST_WRITES = "lost writes"
OVERLAY = "throughput of instances"


class Verdict(StrEnum):
    """The result of a check, ordered from best to worst."""

    PASS = "pass"  # noqa: S105  (no password)
    UNMEASURED = "unmeasured"
    WARN = "warn"
    FAIL = "fail"


ORDER = tuple(Verdict)


@dataclass(frozen=True, slots=True)
class Check:
    """The comparison of one measurement with its threshold.

    `cable` is the cable's index, or None if the check is not about a cable. `expected` and `seen` include units.
    """

    cable: int | None
    where: str
    what: str
    expected: str
    seen: str
    verdict: Verdict
    advice: str = ""


def worst(checks: Iterable[Check]) -> Verdict:
    """Return the worst result among the checks, or PASS if there are no checks."""
    return max((check.verdict for check in checks), key=ORDER.index, default=Verdict.PASS)


def cable_checks(checks: Iterable[Check], cable: int) -> tuple[Check, ...]:
    """Return the checks that belong to one cable."""
    return tuple(check for check in checks if check.cable == cable)


def evaluate_measurements(measured: Measured) -> tuple[Check, ...]:
    """Evaluate all measurements, and return the checks for links, clocks, failover, disks and pools."""
    topology = measured.topology
    return (
        *(check for link in measured.links for check in _link(topology, link)),
        *(_clocks(topology, measured.clocks) if measured.clocks else ()),
        *(check for cut in measured.cuts or () for check in _cut(topology, cut)),
        *(check for disk in measured.disks or () for check in _disk(topology, disk)),
        *(_pools(topology, measured.pools) if measured.pools else ()),
        *(check for loss in measured.host_losses or () for check in _host_loss(topology, loss)),
        *(_overlay(topology, way) for way in measured.overlay or ()),
    )


def _verdict(good: bool) -> Verdict:  # noqa: FBT001  (the argument is always a readable condition)
    return Verdict.PASS if good else Verdict.FAIL


def _link(topology: Topology, link: LinkFacts) -> Iterator[Check]:
    cable = topology.cables[link.cable]
    for end in link.ends:
        yield from _end(link.cable, cable, end)
    yield _same_speed(link)
    for number, way in enumerate(link.ways):
        yield _answers(link, way, number)
        if link.answers:
            yield from _way(topology, link, way, number)


def _end(index: int, cable: Cable, plugged: Plugged) -> Iterator[Check]:
    nic, last, where = plugged.before, plugged.after, str(plugged.end)
    yield Check(index, where, "MTU", str(cable.mtu), str(nic.mtu), _verdict(nic.mtu == cable.mtu),
                f"Check `ip link show {plugged.end.nic}` on {plugged.end.node}. A bootstrap sets the MTU.")  # fmt: skip
    signal = "carrier" if nic.carrier else "no carrier" if nic.up else "switched off"
    yield Check(index, where, "signal", "carrier", signal, _verdict(nic.carrier), "Check both connectors.")
    flaps = last.carrier_changes - nic.carrier_changes
    yield Check(index, where, "carrier lost while measuring", "0 times", f"{flaps} changes", _verdict(flaps == 0),
                "Check for a loose connector or a faulty cable.")  # fmt: skip
    if nic.duplex is not None:
        advice = "Check autonegotiation at both ends."
        yield Check(index, where, "duplex", "full", nic.duplex, _verdict(nic.duplex == "full"), advice)
    errors, drops = last.errors - nic.errors, last.drops - nic.drops
    yield Check(index, where, "new errors", "0", str(errors), _verdict(errors == 0),
                f"Run `ethtool -S {plugged.end.nic}`. CRC errors mean a bad cable or a dirty connector.")  # fmt: skip
    yield Check(index, where, "new drops", "0", str(drops), Verdict.WARN if drops else Verdict.PASS,
                "The host processed packets too slowly. "
                "Check the NIC's interrupts, and check its ring sizes with `ethtool -g`.")  # fmt: skip


def _same_speed(link: LinkFacts) -> Check:
    one, two = (end.before.speed for end in link.ends)
    where = f"{link.ends[0].end} and {link.ends[1].end}"
    if one is None or two is None:
        return Check(link.cable, where, "speed", "the same", "not reported by the driver", Verdict.PASS)
    return Check(link.cable, where, "speed", "the same at both ends", f"{one} and {two} Mbit/s", _verdict(one == two),
                 "Set both NICs to the same speed, or use a cable rated for the higher speed.")  # fmt: skip


def _answers(link: LinkFacts, way: Way, number: int) -> Check:
    sent, arrived = link.arrived(number)
    silence = f"no ping was answered; {arrived} of {sent} packets arrived at {way.target}"
    seen = "answers" if link.answers else silence
    one_way = not link.answers and sent > 0 and arrived * 2 < sent
    advice = f"This direction is dead: {way.target} receives nothing." if one_way else "The other direction is dead."
    return Check(link.cable, _direction(way), "answers", "answers", seen,
                 Verdict.PASS if link.answers else Verdict.FAIL, "" if link.answers else advice)  # fmt: skip


def _way(topology: Topology, link: LinkFacts, way: Way, number: int) -> Iterator[Check]:
    wish, where, mtu = topology.certify, _direction(way), topology.cables[link.cable].mtu
    seen = "passes" if way.full else "only small packets pass" if way.small else "no answer"
    yield Check(link.cable, where, "a packet of the whole MTU, unfragmented", f"{mtu} bytes pass", seen,
                _verdict(way.full), "Compare the MTU of both ends and of any device in between.")  # fmt: skip
    yield _loss(link, way, number, wish.loss)
    if way.rtts:
        for name, share, most in (("median", 0.5, wish.latency_median), ("99th percentile", 0.99, wish.latency_p99)):
            found = percentile(way.rtts, share)
            yield Check(link.cable, where, f"round trip, {name}", f"at most {most:g} ms", f"{found:.2f} ms",
                        _verdict(found <= most))  # fmt: skip
    yield _throughput(topology, link, way)


def _loss(link: LinkFacts, way: Way, number: int, most: float) -> Check:
    sent, arrived = link.arrived(number)
    seen = f"{way.lost:.1f} % of {way.asked}"
    if way.lost > most:
        seen += f"; {arrived} of {sent} packets sent in this direction arrived"
    return Check(link.cable, _direction(way), "lost", f"at most {most:g} %", seen, _verdict(way.lost <= most),
                 "A ping counts as lost if its request or its reply is lost. "
                 "To find the faulty direction, compare how many packets arrived at each end.")  # fmt: skip


def minimum_throughput(topology: Topology, nics: Sequence[Nic]) -> float | None:
    """Return the minimum throughput in Mbit/s, or None if it is not configured and the NIC speed is unknown."""
    if topology.certify.throughput is not None:
        return topology.certify.throughput
    speeds = [nic.speed for nic in nics if nic.speed is not None]
    return CARRIED * min(*speeds, topology.certify.rate) if speeds else None


def _throughput(topology: Topology, link: LinkFacts, way: Way) -> Check:
    need, found = minimum_throughput(topology, [end.before for end in link.ends]), way.throughput
    expected = "a measurement" if need is None else f"at least {need:.0f} Mbit/s"
    if found.mbit is None:
        configured = topology.certify.throughput is not None
        return Check(link.cable, _direction(way), "throughput", expected, f"not measured: {found.missing}",
                     Verdict.FAIL if configured else Verdict.UNMEASURED,
                     "Run bootstrap, which installs iperf3.")  # fmt: skip
    good = need is None or found.mbit >= need
    return Check(link.cable, _direction(way), "throughput", expected, f"{found.mbit:.0f} Mbit/s", _verdict(good))


def _direction(way: Way) -> str:
    return f"{way.source} → {way.target}"


def _clocks(topology: Topology, clocks: Sequence[Clock]) -> Iterator[Check]:
    early, late = min(clocks, key=lambda c: c.ms), max(clocks, key=lambda c: c.ms)
    apart, error = late.ms - early.ms, early.error + late.error
    good = apart - error <= topology.certify.clock
    most = f"at most {topology.certify.clock:g} ms"
    yield Check(None, f"{early.node} and {late.node}", "clocks apart", most, f"{apart:.1f} ms (± {error:.1f})",
                _verdict(good), "Run `chronyc sources` on both hosts.")  # fmt: skip


def allowed_outage(topology: Topology, cut: Cut) -> float:
    """Return the maximum acceptable outage of a failover test in milliseconds, which is 0 for a planned test."""
    if cut.planned:
        return 0.0
    if not cut.far_carrier:
        return topology.certify.failover_carrier
    if topology.certify.failover_silent is not None:
        return topology.certify.failover_silent
    return NOTICED + topology.notice


def _cut(topology: Topology, cut: Cut) -> Iterator[Check]:
    kind, cable = PLANNED if cut.planned else UNPLANNED, str(topology.cables[cut.cable])
    if cut.skipped:
        yield Check(cut.cable, cable, kind, "measured", f"not tried: {cut.skipped}", Verdict.WARN)
    elif cut.failed:
        yield Check(cut.cable, cable, kind, "traffic is rerouted", cut.failed, Verdict.FAIL,
                    "Check `vtysh -c 'show ip ospf neighbor'` and `ip route` on both hosts.")  # fmt: skip
    for name, losses, most in (("down", cut.down, allowed_outage(topology, cut)), ("up again", cut.up, 0.0)):
        if losses is not None:
            yield _lost(cut, cable, f"{kind}, {name}", losses.values(), most)


def _lost(cut: Cut, cable: str, what: str, losses: Iterable[Loss], most: float) -> Check:
    longest = max(losses, key=lambda loss: loss.ms)
    expected = f"at most {most:.0f} ms" if most else "nothing lost"
    seen = f"{longest.ms:.0f} ms, {longest.lost} packets" if longest.lost or longest.ms else "nothing lost"
    return Check(cut.cable, cable, what, expected, seen, _verdict(longest.ms <= most))


def _disk(topology: Topology, found: MeasuredDisk) -> Iterator[Check]:
    """Check the rate of synchronous writes of an SSD.

    A slow SSD fails the check if `certify.disk_writes` is configured, and otherwise causes a warning. Hard disks have
    no minimum rate.
    """
    what, configured = "synchronous writes", topology.certify.disk_writes
    if found.failed:
        yield Check(None, str(found), what, "a measurement", f"not measured: {found.failed}", Verdict.FAIL,
                    f"Run `lsblk` and `dmesg` on {found.node} for details.")  # fmt: skip
    elif found.speed:
        least = configured or disks.SLOW
        bad = found.speed.writes < least and not found.disk.rotational
        verdict = (Verdict.FAIL if configured else Verdict.WARN) if bad else Verdict.PASS
        yield Check(None, str(found), what, f"at least {least} a second", f"{found.speed.writes:.0f} a second",
                    verdict, f"{found.disk.title} is {disks.meaning(found.speed, found.disk)}.")  # fmt: skip
        yield from _write_cache(found)


def _write_cache(found: MeasuredDisk) -> Iterator[Check]:
    if found.speed and (other := found.without_cache) and other.speed:
        advice = f"To disable the cache until the next boot, run `echo {DISABLED} | tee {other.path}` on {found.node}."
        yield _gain(str(found), "without the write cache", other.speed.writes / found.speed.writes, advice)


def _governor(found: Governor) -> Iterator[Check]:
    if found.writes and found.with_performance:
        advice = (
            f"To use that governor until the next boot, run `echo {PERFORMANCE} | tee "
            f"{CPUFREQ}/policy*/scaling_governor` on each host. The hosts may then use more power."
        )
        yield _gain("Ceph's pools", f"with the governor {PERFORMANCE}", found.with_performance / found.writes, advice)


def _gain(where: str, setting: str, ratio: float, advice: str) -> Check:
    """Warn if synchronous writes were much faster with another setting."""
    verdict = Verdict.WARN if ratio >= WORTHWHILE else Verdict.PASS
    expected, seen = f"less than {WORTHWHILE:g} times as fast", f"{ratio:.2f} times"
    return Check(None, where, f"synchronous writes {setting}", expected, seen, verdict, advice)


def _overlay(topology: Topology, way: OverlayWay) -> Check:
    found = way.throughput
    seen = f"not measured: {found.missing}" if found.mbit is None else f"{found.mbit:.0f} Mbit/s"
    advice = f"Run `meshctl doctor {topology.source}` to find the cause."
    if way.to_peer:
        advice = f"Run `iperf3 --server` on {way.target}, which must be a machine outside the cluster."
    return Check(None, str(way), OVERLAY, "data arrives", seen, _verdict(bool(found.mbit)), advice)


def _pools(topology: Topology, found: MeasuredPools) -> Iterator[Check]:
    if found.missing:
        seen = f"not measured: {found.missing}"
        advice = "Run `meshctl doctor` to find the cause, and `ceph -s` to follow the recovery."
        yield Check(None, "Ceph's pools", "writes", "a measurement", seen, Verdict.UNMEASURED, advice)
    for pool in found.pools:
        yield _slow_ssds(topology, pool)
        yield _laggard(pool)
    if found.governor:
        yield from _governor(found.governor)


def _slow_ssds(topology: Topology, pool: MeasuredPool) -> Check:
    """Check that the SSDs of a pool reach the minimum write rate, which also applies to empty SSDs."""
    configured = topology.certify.disk_writes
    least = configured or disks.SLOW
    slow = [f"{osd} {osd.writes:.0f}" for osd in pool.osds if osd.device_class != "hdd" and osd.writes < least]
    verdict = Verdict.PASS if not slow else Verdict.FAIL if configured else Verdict.WARN
    return Check(None, f"pool {pool.name}", "synchronous writes of its SSDs", f"at least {least} a second",
                 ", ".join(slow) or "all are fast enough", verdict,
                 "Applications that sync every write (databases, mail) are limited by the slowest replica. "
                 "SSDs with power-loss protection are faster.")  # fmt: skip


def _laggard(pool: MeasuredPool) -> Check:
    """Check for disks that are much slower than the other disks of the same device class.

    Such a disk may be failing, or it may be a different model.
    """
    late = []
    for osd in pool.osds:
        others = [one.commit for one in pool.osds if one.device_class == osd.device_class and one is not osd]
        if others and osd.commit > LAGS * percentile(others, 0.5):
            late.append(f"{osd} takes {osd.commit:.2g} ms, others {percentile(others, 0.5):.2g}")
    return Check(None, f"pool {pool.name}", "a disk that holds up the others", "none", "; ".join(late) or "none",
                 Verdict.WARN if late else Verdict.PASS,
                 "Check the disk with `smartctl -a`, and use `meshctl disk replace` if it is failing.")  # fmt: skip


def _host_loss(topology: Topology, loss: HostLoss) -> Iterator[Check]:
    where, why = f"without {loss.node}", f"Run `meshctl why {topology.source}` to see what happened."
    yield Check(None, where, "all instances write", "yes", loss.failed or "yes", _verdict(not loss.failed), why)
    yield Check(None, where, LOST_WRITES, "0", f"{loss.lost} of {loss.acknowledged}", _verdict(not loss.lost),
                "Keep no data on this cluster until the cause is known. "
                f"Save its logs with `meshctl support {topology.source}`.")  # fmt: skip
    most = topology.timeouts.stretched(STALL if topology.fails_over_fast else STOCK_STALL)
    verdict = Verdict.PASS if loss.stall <= most else Verdict.WARN
    yield Check(None, where, "longest write", f"at most {most:g} s", f"{loss.stall:.1f} s", verdict,
                f"{why} If a pool has a min_size of 1, or a disk is slow, the stall can last 20 s.")  # fmt: skip
