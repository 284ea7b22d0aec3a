"""Format the certification report for a terminal."""

from collections.abc import Callable, Iterator, Sequence

from meshctl.services.disks import meaning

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
    Way,
)
from .probes import percentile
from .verdicts import LOST_WRITES, OVERLAY, Check, Verdict, cable_checks, worst

Style = Callable[[str, str], str]

COLOURS = {Verdict.PASS: "green", Verdict.UNMEASURED: "yellow", Verdict.WARN: "yellow", Verdict.FAIL: "red"}


def lines(measured: Measured, checks: Sequence[Check], style: Style) -> Iterator[str]:
    """Yield the lines of the report, which fit 80 columns if names are short."""
    yield style(f"{measured.topology.cluster}: {title(checks)}", COLOURS[worst(checks)])
    for link in measured.links:
        verdict = worst(cable_checks(checks, link.cable))
        yield ""
        yield f"{style(verdict.upper(), COLOURS[verdict])}  {measured.topology.cables[link.cable]}  {nics(link)}"
        for way in link.ways:
            yield f"  {way.source} → {way.target}  {'  '.join(figures(way))}"
    if measured.cuts is not None:
        yield from _cuts(measured, measured.cuts)
    for disk in measured.disks or ():
        yield ""
        yield f"{disk.node}  {disk.disk.title}"
        yield from (f"  {line}" for line in disk_lines(disk))
    if measured.pools:
        yield from _pools(measured.pools)
    for loss in measured.host_losses or ():
        yield from ("", f"without {loss.node}", *(f"  {line}" for line in loss_lines(loss)))
    if measured.overlay:
        yield from ("", "from instances", *(f"  {way}  {overlay_line(way)}" for way in measured.overlay))
    yield from _faults(checks, style)


def _faults(checks: Sequence[Check], style: Style) -> Iterator[str]:
    wrong = [check for check in checks if check.verdict is not Verdict.PASS]
    if wrong:
        yield ""
        for check in wrong:
            yield style(f"{check.verdict}: {check.where}: {check.what}", COLOURS[check.verdict])
            yield f"  expected {check.expected}, seen {check.seen}"
            if check.advice:
                yield f"  {check.advice}"


def title(checks: Sequence[Check]) -> str:
    """Return a one-line summary of the checks."""
    if not checks:
        return "nothing was measured"
    links = len({check.cable for check in checks if check.cable is not None})
    bad = len({check.cable for check in checks if check.cable is not None and check.verdict is Verdict.FAIL})
    if worst(checks) is Verdict.FAIL:
        return f"not certified: {bad} of {links} links failed" if bad else "not certified"
    rest = {Verdict.UNMEASURED: ", except for what was not measured", Verdict.WARN: ", with warnings"}
    subjects = {LOST_WRITES: "host losses", OVERLAY: "overlay"}
    subject = next((subjects[check.what] for check in checks if check.what in subjects), "disks")
    return f"{f'{links} links' if links else subject} certified{rest.get(worst(checks), '')}"


def nics(link: LinkFacts) -> str:
    """Describe a link's NICs, such as `MTU 1500, 10000 Mbit/s full`. Both ends are shown if they differ."""
    descriptions = [
        f"MTU {end.before.mtu}, {f'{end.before.speed} Mbit/s' if end.before.speed else 'speed unknown'}"
        f"{f' {end.before.duplex}' if end.before.duplex else ''}"
        for end in link.ends
    ]
    return " | ".join(dict.fromkeys(descriptions))


def figures(way: Way) -> tuple[str, ...]:
    """Format the throughput, latency and loss of one direction of a link, or "no answer" if all pings were lost."""
    if not (way.rtts or way.small):
        return ("no answer",)
    rate = "not measured" if way.throughput.mbit is None else f"{way.throughput.mbit:.0f} Mbit/s"
    times = " / ".join(f"{percentile(way.rtts, share):.2f}" for share in (0.5, 0.9, 0.99)) if way.rtts else "?"
    return rate, f"{times} ms", f"{way.lost:.1f} % lost"


def _pools(found: MeasuredPools) -> Iterator[str]:
    if found.missing:
        yield from ("", f"Ceph's pools: not measured: {found.missing}")
    for pool in found.pools:
        yield from ("", f"pool {pool.name}", *(f"  {line}" for line in pool_lines(pool, found.link)))
    if found.governor:
        yield from ("", "CPU governor", f"  {governor_line(found.governor)}")


def governor_line(found: Governor) -> str:
    """Return the report line that compares the hosts' CPU governors with the governor `performance`."""
    if found.writes is None or found.with_performance is None:
        return f"not compared: {found.missing}"
    own = " and ".join(found.names)
    return f"{found.writes:.0f} synchronous writes/s with {own}, {found.with_performance:.0f} with performance"


def overlay_line(way: OverlayWay) -> str:
    """Return the report line for the traffic from a test container."""
    if way.throughput.mbit is None:
        return f"not measured: {way.throughput.missing}"
    cost = f", {way.per_cpu_second / 1e6:.0f} MB per CPU second" if way.per_cpu_second else ""
    return f"{way.throughput.mbit:.0f} Mbit/s{cost}"


def pool_lines(pool: MeasuredPool, link: float) -> Iterator[str]:
    """Yield the report lines for a pool: its speed, its slowest disk and the limits of the hardware."""
    yield str(pool.speed)
    if slowest := pool.slowest:
        yield f"slowest disk: {slowest}, {slowest.commit:.2g} ms for a write, {slowest.sequential / 1e6:.0f} MB/s"
    cable = f", one cable allows {link / 1e6:.0f} MB/s" if link else ""
    yield f"disks allow {pool.disks_allow / 1e6:.0f} MB/s with {pool.copies} copies{cable}"
    if pool.reads:
        primary, nearest = (rate / 1e6 for rate in pool.reads)
        yield f"large reads: {primary:.0f} MB/s from the primary, {nearest:.0f} MB/s with ceph.local_reads"
    if pool.encryption:
        plain, encrypted = (rate / 1e6 for rate in pool.encryption)
        yield f"repeated large reads: {plain:.0f} MB/s, {encrypted:.0f} MB/s with ceph.encryption"
    if pool.parallel:
        reads, writes = pool.parallel
        yield f"4 KiB, 16 at a time: {reads:.0f} reads/s, {writes:.0f} writes/s"


def loss_lines(loss: HostLoss) -> Iterator[str]:
    """Yield the report lines for the loss of one host."""
    yield f"instances on the other hosts waited {loss.stall:.1f} s for a write"
    if loss.restart is not None:
        yield f"the host's own instance wrote on another host after {loss.restart:.0f} s"
    yield f"{loss.lost} of {loss.acknowledged} acknowledged writes were lost"


def disk_lines(disk: MeasuredDisk) -> Iterator[str]:
    """Yield the report lines for a disk: its speed and an assessment, or the reason why it was not measured."""
    if not disk.speed:
        yield f"not measured: {disk.failed or disk.contents}"
        return
    yield str(disk.speed)
    yield meaning(disk.speed, disk.disk)
    if other := disk.without_cache:
        yield f"without the write cache: {other.speed or f'not measured: {other.missing}'}"


def _cuts(measured: Measured, cuts: Sequence[Cut]) -> Iterator[str]:
    yield ""
    yield "longest outage between any two hosts, in milliseconds"
    for cut in cuts:
        kind = "planned cut" if cut.planned else "cut"
        yield f"  {measured.topology.cables[cut.cable]}  {kind}: {outcome(cut)}"


def outcome(cut: Cut) -> str:
    """Summarise the outage times and the alternative path of a failover test."""
    if cut.skipped or cut.failed or cut.down is None or cut.up is None:
        return f"not tried, {cut.skipped}" if cut.skipped else cut.failed
    down, up = (max(loss.ms for loss in losses.values()) for losses in (cut.down, cut.up))
    over = ", ".join(sorted({name or "the other cable" for name in (cut.took or {}).values()}))
    return f"{down:.0f} going down, {up:.0f} coming up, over {over}"
