"""Ceph's health checks about what is over, or can wait: they stop no run, and `doctor` has advice for each.

Ceph shows them for minutes, a day or two weeks after it is over, and others until the upgrade is finished that waits
for the gate. Names and times: https://docs.ceph.com/en/reef/rados/operations/health-checks/
"""

from collections.abc import Mapping

_HEARTBEATS = (
    "Ceph shows this for 15 minutes after it is over. If it comes back, `meshctl certify` measures the cables."
)
_SLOW_DISK = (
    "Ceph shows this for a day after one operation took more than 5 s, as on a busy hard disk at its start. "
    "If it comes back, `ceph health detail` names the OSD: look at its disk with `smartctl -a`."
)
_CRASH = (
    "`ceph crash ls-new` and `ceph crash info ID` say what crashed. "
    "Ceph shows it for two weeks, or until `ceph crash archive-all`."
)
_SCRUBS = (
    "Scrubs are late: Ceph catches up while the disks are idle. "
    "If it stays, `ceph pg deep-scrub PG` does it for those that `ceph health detail` names."
)
_DYING = (
    "A disk begins to fail: `ceph health detail` names the OSD, `smartctl -a` shows more. Have a replacement ready."
)
_UPGRADE = "An upgrade is under way, or was interrupted: then run the same `meshctl upgrade` again."
_REQUIRE = (
    f"{_UPGRADE} Leave `require-osd-release` to it: Ceph 18 says this also while OSDs still run Ceph 16 "
    "(`ceph versions`)."
)
_DAMAGED = "Copies differ: `ceph health detail` names the placement groups, `ceph pg repair PG` takes the right copy."

PASSING: Mapping[str, str] = {
    "OSD_SLOW_PING_TIME_BACK": _HEARTBEATS,
    "OSD_SLOW_PING_TIME_FRONT": _HEARTBEATS,
    "BLUESTORE_SLOW_OP_ALERT": _SLOW_DISK,
    "BLOCK_DEVICE_STALLED_READ_ALERT": _SLOW_DISK,
    "DB_DEVICE_STALLED_READ_ALERT": _SLOW_DISK,
    "WAL_DEVICE_STALLED_READ_ALERT": _SLOW_DISK,
    "BLUESTORE_SPURIOUS_READ_ERRORS": _DYING,
    "OSD_TOO_MANY_REPAIRS": _DYING,
    "DEVICE_HEALTH": _DYING,
    "RECENT_CRASH": _CRASH,
    "RECENT_MGR_MODULE_CRASH": _CRASH,
    "PG_NOT_SCRUBBED": _SCRUBS,
    "PG_NOT_DEEP_SCRUBBED": _SCRUBS,
    "OSD_UPGRADE_FINISHED": _REQUIRE,
    "DAEMON_OLD_VERSION": _UPGRADE,
    "MON_DISK_LOW": "A monitor stops itself when less than 5 % of its file system is free. `meshctl doctor` names what "
    "is large there.",
    "TELEMETRY_CHANGED": "`ceph telemetry on` or `ceph telemetry off` says whether you want it.",
}
"""Check → what to do about it."""

OTHERS: Mapping[str, str] = {
    "MON_DISK_CRIT": "The monitor stops itself below 5 %: free some space at once.",
    "POOL_NO_REDUNDANCY": "`ceph health detail` names the pools. Three copies: `ceph osd pool set POOL size 3`",
    "POOL_APP_NOT_ENABLED": "`ceph health detail` names the pool and the command.",
    "SLOW_OPS": "Something waits for over 30 s: `ceph health detail` names the daemons, `ceph osd perf` slow disks.",
    "PG_DAMAGED": _DAMAGED,
    "OSD_SCRUB_ERRORS": _DAMAGED,
}
"""What keeps the gate from passing, and what to do about it."""


def advice(check: str) -> str:
    """What to do about a check; "" without advice."""
    return PASSING.get(check) or OTHERS.get(check, "")
