"""Find known issues and other failed health checks in the state that Ceph reports."""

from collections.abc import Iterator

from meshctl.contract.condition import Finding, KnownIssue
from meshctl.contract.role import Problem

from . import checks, space
from .state import CephState

FLAG_LEFT = KnownIssue(
    "flag-left-behind", "A flag like `noout` is still set: after a failure Ceph would not restore the missing copies."
)
PAUSED = KnownIssue("paused-ceph", "Ceph is paused and serves no reads or writes, so every instance on Ceph hangs.")
STALLED = KnownIssue(
    "stalled-single-copy",
    "An OSD with the only copy of some data has not recovered from a stall, so reads and writes of that data hang.",
)
STRAY = KnownIssue(
    "osd-of-no-host", "CRUSH lists an OSD under a host that does not exist, so two copies may end up on the same host."
)

_PAUSES = frozenset({"pauserd", "pausewr"})
_SKEW = "MON_CLOCK_SKEW"


def diagnose(ceph: CephState) -> Iterator[Finding]:
    """Yield the known Ceph issues that are present, including clock skew measured by the monitors."""
    if stops := pause_flags(ceph):
        yield Finding(
            PAUSED.name,
            ceph.host,
            f"{' and '.join(stops)} set on the cluster",
            "If the pause is not intended, run `ceph osd unpause`",
            "ceph osd dump | grep flags",
        ).with_alert(PAUSED.name)
    yield from _flags(ceph)
    yield from _strays(ceph)
    yield from ceph.slow_disks
    for osd, waiting in stalled_groups(ceph).items():
        yield Finding(
            STALLED.name,
            ceph.osds.hosts.get(osd, ceph.host),
            f"osd.{osd} has the only copy of these laggy placement groups: "
            f"{', '.join(waiting[:3])}{' and more' if len(waiting) > 3 else ''}",  # noqa: PLR2004
            f"Run `ceph osd down {osd}`. The OSD comes back up at once, and serves data within half a minute.",
            "ceph pg dump pgs_brief | grep laggy",
        ).with_alert("data-unavailable")
    yield from space.findings(ceph)
    if summary := ceph.status.checks.get(_SKEW):
        yield Finding(
            "clock-skew",
            ceph.host,
            f"Ceph's monitors report: {summary}",
            "Run `chronyc makestep` on the host that `ceph time-sync-status` names, "
            "then check why chronyd is not synchronizing the clock.",
            "ceph time-sync-status; ceph health detail",
        ).with_alert("clock-skew")


def pause_flags(ceph: CephState) -> list[str]:
    """Return the flags that currently stop all reads or writes."""
    return [flag for flag, _ in ceph.osds.flags if flag in _PAUSES]


def _flags(ceph: CephState) -> Iterator[Finding]:
    for flag, where in ceph.osds.flags:
        if flag in _PAUSES or (flag == "noup" and where in ceph.bypassed):
            continue
        unset = f"ceph osd unset {flag}" if where == "the cluster" else f"ceph osd unset-group {flag} {where}"
        if flag == "noup" and where in ceph.osds.hosts.values():
            yield _held_down(where, unset)
            continue
        yield Finding(
            FLAG_LEFT.name,
            ceph.host,
            f"{flag} is set on {where}",
            f"If the flag is not intended, run `{unset}`",
            "ceph osd dump | grep -i flags; ceph health detail",
            leftover=True,
        ).with_alert(FLAG_LEFT.name)


def _held_down(host: str, unset: str) -> Finding:
    return Finding(
        FLAG_LEFT.name,
        host,
        f"noup is set on {host}, which keeps its OSDs down",
        "meshctl sets this flag for a host that is lost three times in five minutes, and removes it once the host's "
        f"routes have been stable for two minutes. Check the host's cables. If the flag remains, run `{unset}`",
        "ceph health detail",
        leftover=True,
    ).with_alert(FLAG_LEFT.name)


def _strays(ceph: CephState) -> Iterator[Finding]:
    for osd, name in ceph.osds.strays.items():
        home = ceph.osds.hosts[osd]
        yield Finding(
            STRAY.name,
            home,
            f"CRUSH lists osd.{osd} under the host {name}, which was the hostname of {home} when the OSD started",
            f"Run `ceph osd crush move osd.{osd} host={home} root=default; ceph osd crush rm {name}`, or run bootstrap",
            "ceph osd tree; ceph osd metadata",
        ).with_alert(STRAY.name, osd=f"osd.{osd}", host=name)


def stalled_groups(ceph: CephState) -> dict[int, list[str]]:
    """Return the placement groups that are `laggy` and have only one copy, keyed by the OSD that holds the copy.

    Placement groups with several copies are omitted, because they recover when Ceph renews their read lease.
    """
    found = dict[int, list[str]]()
    for group in ceph.groups or ():
        if "laggy" in group.state.split("+") and len(group.acting) == 1:
            found.setdefault(group.acting[0], []).append(group.id)
    return found


def problems(ceph: CephState) -> Iterator[Problem]:
    """Yield a problem with advice for each health check that is not already reported as a known issue."""
    reported = set()
    if any(where == "the cluster" for _, where in ceph.osds.flags):
        reported.add("OSDMAP_FLAGS")
    if any(where != "the cluster" for _, where in ceph.osds.flags):
        reported.add("OSD_FLAGS")
    for check, summary in ceph.status.checks.items():
        if check not in {*space.CHECKS, _SKEW, *reported}:
            advice, alerts = checks.advice(check), checks.alerts(check)
            yield Problem(ceph.host, summary, "HEALTH_OK", check, "ceph health detail", advice, alerts=alerts)
