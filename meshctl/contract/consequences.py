"""Which alerts are only consequences of others.

Within one examination, a fault in a role is the cause of the faults in the roles that need it. This module has all
other relations: those to the alerts from metrics, and those to a cause that has just ended. A consequence does not
begin while its cause is active, but goes on if it has begun earlier.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field


@dataclass(frozen=True, slots=True)
class Causes:
    """Alerts of which any one explains another alert."""

    alerts: tuple[str, ...]
    same: str = ""
    """The label that must be equal in both alerts, if any."""
    only: Mapping[str, str] = field(default_factory=dict)
    """Regular expressions that the labels of the explained alert must match."""


INFRASTRUCTURE = ()
"""Stands for all alerts but the `SELF_CONTAINED` ones. The roles need some minutes to recover after these."""

_BLOCKING_WRITES = (
    *("host-down", "no-majority", "system-disk-failed", "disk-stalling", "disk-bypassed", "ceph-silent", "osd-down"),
    *("blocked-ceph-client", "data-unavailable", "ceph-full", "paused-ceph"),
)
_STOPPING_DAEMONS = ("system-disk-failed", "system-disk-full", "file-missing", "observer-silent", "monitoring-down")
_NAMING_A_DAEMON = ("daemon-silent", "ovn-disconnected", "osd-down", "healing-stopped")
_ISSUES_WITH_EFFECTS = "daemon-hung|duplicate-router-id|other-routing-key|chassis-twice"

CAUSES: Mapping[str, tuple[Causes, ...]] = {
    "writes-stalled": (Causes(_BLOCKING_WRITES),),
    "daemon-failed": (
        Causes((*_STOPPING_DAEMONS, *_NAMING_A_DAEMON), same="host"),
        Causes(("monitor-down",), only={"part": "ceph-mon.*"}),
    ),
    "strand-down": (Causes(("cable-down",), same="cable"),),
    "unequal-mtu": (Causes(("cable-down",), same="cable"),),
    "no-adjacency": (Causes(("cable-down", "unequal-mtu"), same="cable"),),
    "evacuated-member": (Causes(("flapping-host", "fenced-host"), same="host"),),
    "examination-overdue": (Causes(("no-majority",)),),
    "known-issue": (Causes(INFRASTRUCTURE, only={"issue": _ISSUES_WITH_EFFECTS}),),
    "check-failed": (Causes(INFRASTRUCTURE),),
}
"""The causes of each alert that can be a consequence."""

SELF_CONTAINED = frozenset(
    {
        "address-conflict",
        "backup-outdated",
        "ceph-warning",
        "certificate-expiring",
        "check-failed",
        "crashed-instance-down",
        "duplicate-address",
        "examination-overdue",
        "examiner-missing",
        "failing-disk",
        "fan-stopped",
        "instance-crashed",
        "instance-disconnected",
        "instance-disk-full",
        "instance-mtu-too-large",
        "instance-not-running",
        "instance-not-started",
        "instance-read-only",
        "known-issue",
        "memory-errors",
        "memory-low",
        "memory-shortfall",
        "message-failed",
        "raid-degraded",
        "tenant-instance-down",
        "timer-failed",
        "timer-missed",
        "too-hot",
        "worn-battery",
    }
)
"""The alerts whose faults make no other check fail."""
