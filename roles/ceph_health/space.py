"""Report a Ceph that is full or nearly full, with the instances that fill it."""

import shlex
from collections.abc import Iterator

from meshctl.agent.observer.guest_disks import GROWING
from meshctl.agent.sizes import format_size
from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import Finding, KnownIssue, answer_or_error, split
from meshctl.services.observations import read_observation

from .state import CephState, Growth

FULL_OSD = KnownIssue("full-osd", "An OSD is full or nearly full. At the `full` ratio, all writes to the pool stop.")
CHECKS = ("OSD_NEARFULL", "OSD_BACKFILLFULL", "OSD_FULL", "POOL_FULL", "POOL_NEARFULL")

_BLOCKING = frozenset({"OSD_FULL", "POOL_FULL"})
_FAILSAFE = 97
"""The percentage at which an OSD refuses writes regardless of the full ratio."""
_STEP = 0.5
"""The percentage points by which the advice raises the full ratio. Room remains for a second attempt."""
_MOST_NAMED = 3


def lacks_space(ceph: CephState) -> bool:
    return any(check in ceph.status.checks for check in CHECKS)


async def read_growth(cluster: Cluster) -> tuple[Growth, ...]:
    """Return the file systems of instances that have grown most within the last hour, according to the observers."""
    seen, _ = split(await cluster.each(lambda _node, host: answer_or_error(read_observation(cluster.topology, host))))
    found = (Growth(*row) for one in seen.values() if one.record for row in one.record.figures.get(GROWING, ()))
    return tuple(sorted(found, key=lambda one: -one.size)[:_MOST_NAMED])


def findings(ceph: CephState) -> Iterator[Finding]:
    """Yield a finding for each health check about space."""
    percent = sorted(ceph.utilization.items(), key=lambda item: -item[1])[:_MOST_NAMED]
    used = ", ".join(f"osd.{osd} {share:.0f} %" for osd, share in percent)
    grown = ", ".join(f"{one.path} of {one.instance} by {format_size(one.size)}" for one in ceph.growth)
    for check in (check for check in CHECKS if check in ceph.status.checks):
        evidence = f"{check}: {ceph.status.checks[check]}" + (f" ({used})" if used else "")
        if grown:
            evidence += f"; within the last hour, these have grown most: {grown}"
        finding = FULL_OSD.on(ceph.host, evidence, _advice(ceph, check), "ceph osd df tree; ceph health detail")
        if check in _BLOCKING:  # This is another alert, so that the owner of a nearly full Ceph is told again.
            yield finding.with_alert("ceph-full")
        else:
            yield finding.with_alert(FULL_OSD.name)


def _advice(ceph: CephState, check: str) -> str:
    """Return the advice for a full pool or OSD. If a pool is full but no OSD is, the pool has reached its quota."""
    if "OSD_FULL" in ceph.status.checks:
        return _full_osd_advice(ceph)
    if check not in _BLOCKING:
        return "Delete instances or snapshots that you do not need, or add disks."
    return (
        "A pool has reached its quota, so its instances can neither write nor stop; more disks do not help. "
        "`ceph health detail` names the pool. Give the pool a larger quota in the topology, and run bootstrap."
    )


def _full_osd_advice(ceph: CephState) -> str:
    """Return how to free space when an OSD is full.

    No instance can stop until the full ratio is raised, and the writer would use up that room at once. Its stop is
    therefore requested first, and ends as soon as Ceph accepts writes.
    """
    fullest = max(ceph.utilization.values(), default=95)
    if fullest + _STEP >= _FAILSAFE:
        return "Add disks to the topology and run bootstrap. There is no room left to raise the full ratio."
    raise_ratio = f"ceph osd set-full-ratio {(fullest + _STEP) / 100:.3f}"
    if ceph.growth:
        writer = ceph.growth[0].instance
        first = f"Stop {writer}, which grows fastest, and raise the full ratio slightly"
    else:
        writer = "NAME"
        first = "Stop the instance that fills Ceph, which `rbd du POOL` shows, and raise the full ratio slightly"
    return (
        f"{first}: `{_stop_command(writer)} & sleep 10; {raise_ratio}; wait`. Then delete volumes or snapshots, or add "
        "disks to the topology and run bootstrap. Finally, reset the ratio: `ceph osd set-full-ratio 0.95`."
    )


def _stop_command(instance: str) -> str:
    project, _, name = instance.rpartition("/")
    return shlex.join(["incus", "stop", "--force", name, *(["--project", project] if project else [])])
