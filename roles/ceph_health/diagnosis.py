"""Known issues of Ceph's data, and what else its health checks say: pure functions of a look."""

from collections.abc import Iterator

from meshctl.contract.condition import Finding, KnownIssue
from meshctl.contract.role import Problem

from . import checks
from .look import Look

FLAG_LEFT = KnownIssue(
    "flag-left-behind", "A flag like `noout` is still set: after a failure Ceph would not restore the missing copies."
)
PAUSED = KnownIssue("paused-ceph", "Ceph is paused, and answers no reads or writes: every instance on it hangs.")
FULL_OSD = KnownIssue("full-osd", "An OSD is full or nearly so: at `full` every write stops, on the whole pool.")
STALLED = KnownIssue(
    "stalled-single-copy",
    "An OSD with the only copy of some data stalled, and now waits for itself: reads and writes there hang.",
)
STRAY = KnownIssue(
    "osd-of-no-host", "CRUSH has an OSD below a host that doesn't exist: two copies may end up on the same host."
)

_FAILSAFE = 97
_PAUSES = frozenset({"pauserd", "pausewr"})
_SKEW, _FULL = "MON_CLOCK_SKEW", ("OSD_NEARFULL", "OSD_BACKFILLFULL", "OSD_FULL", "POOL_FULL", "POOL_NEARFULL")


def diagnose(look: Look) -> Iterator[Finding]:
    """The known issues of this layer, and the monitors' own measure of the clocks."""
    if stops := paused(look):
        yield Finding(
            PAUSED.name,
            look.host,
            f"{' and '.join(stops)} set on the cluster",
            "Unless it is intended: `ceph osd unpause`",
            "ceph osd dump | grep flags",
        )
    yield from _flags(look)
    yield from _strays(look)
    for osd, waiting in stalled(look).items():
        yield Finding(
            STALLED.name,
            look.osds.hosts.get(osd, look.host),
            f"osd.{osd} has the only copy of {', '.join(waiting[:3])}{' and more' if len(waiting) > 3 else ''}: laggy",  # noqa: PLR2004
            f"`ceph osd down {osd}`: it is up again at once, and serves within half a minute.",
            "ceph pg dump pgs_brief | grep laggy",
        )
    for check in _FULL:
        if summary := look.status.checks.get(check):
            yield _full(look, check, summary)
    if summary := look.status.checks.get(_SKEW):
        yield Finding(
            "clock-skew",
            look.host,
            f"Ceph's monitors say: {summary}",
            "`chronyc makestep` on the host that `ceph time-sync-status` names, then see why chronyd doesn't sync.",
            "ceph time-sync-status; ceph health detail",
        )


def paused(look: Look) -> list[str]:
    """The flags that stop all reads or writes."""
    return [flag for flag, _ in look.osds.flags if flag in _PAUSES]


def _flags(look: Look) -> Iterator[Finding]:
    for flag, where in look.osds.flags:
        if flag in _PAUSES:
            continue
        unset = f"ceph osd unset {flag}" if where == "the cluster" else f"ceph osd unset-group {flag} {where}"
        yield Finding(
            FLAG_LEFT.name,
            look.host,
            f"{flag} is set on {where}",
            f"Unless it is intended: `{unset}`",
            "ceph osd dump | grep -i flags; ceph health detail",
            leftover=True,
        )


def _strays(look: Look) -> Iterator[Finding]:
    for osd, name in look.osds.strays.items():
        home = look.osds.hosts[osd]
        yield Finding(
            STRAY.name,
            home,
            f"CRUSH has osd.{osd} below the host {name}, which {home} was called when it started",
            f"`ceph osd crush move osd.{osd} host={home} root=default; ceph osd crush rm {name}`, or bootstrap",
            "ceph osd tree; ceph osd metadata",
        )


def stalled(look: Look) -> dict[int, list[str]]:
    """OSD → placement groups that it serves alone and that are laggy: with others a lease ends that by itself."""
    found = dict[int, list[str]]()
    for group in look.groups or ():
        if "laggy" in group.state.split("+") and len(group.acting) == 1:
            found.setdefault(group.acting[0], []).append(group.id)
    return found


def _full(look: Look, check: str, summary: str) -> Finding:
    percent = sorted(look.utilization.items(), key=lambda item: -item[1])[:3]
    used = ", ".join(f"osd.{osd} {share:.0f} %" for osd, share in percent)
    return Finding(
        FULL_OSD.name,
        look.host,
        f"{check}: {summary}" + (f" ({used})" if used else ""),
        _fix_for_full(look, check),
        "ceph osd df tree; ceph health detail",
    )


def _fix_for_full(look: Look, check: str) -> str:
    """A pool that is full while no OSD is has reached its quota."""
    if check not in {"OSD_FULL", "POOL_FULL"}:
        return "Delete instances or snapshots that you do not need, or add disks."
    if "OSD_FULL" in look.status.checks:
        return _make_room(look)
    return (
        "A pool has reached its quota, so its instances can neither write nor stop; more disks do not help. "
        "`ceph health detail` names it. Give it a larger quota in the topology, and run bootstrap."
    )


def _make_room(look: Look) -> str:
    """Deleting writes, too, so it works only below the limit. An OSD that reaches 97 % refuses to work by itself."""
    fullest = max(look.utilization.values(), default=95)
    if fullest >= _FAILSAFE - 1:
        return "Add disks to the topology and run bootstrap: there is no room left to raise the limit."
    return (
        f"Raise the limit a little, so that instances can stop and delete: `ceph osd set-full-ratio "
        f"{min(_FAILSAFE - 0.5, fullest + 1.5) / 100:.3f}`. Then delete instances or snapshots, or add disks to the "
        "topology and run bootstrap. Then put the limit back: `ceph osd set-full-ratio 0.95`."
    )


def problems(look: Look) -> Iterator[Problem]:
    """What no finding reports already, each with advice."""
    told = set()
    if any(where == "the cluster" for _, where in look.osds.flags):
        told.add("OSDMAP_FLAGS")
    if any(where != "the cluster" for _, where in look.osds.flags):
        told.add("OSD_FLAGS")
    for check, summary in look.status.checks.items():
        if check not in {*_FULL, _SKEW, *told}:
            yield Problem(look.host, summary, "HEALTH_OK", check, "ceph health detail", checks.advice(check))
