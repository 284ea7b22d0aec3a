"""Advice for Ceph's health checks, and the list of health checks that do not stop a meshctl run.

meshctl continues despite warnings about past events or about problems that are not urgent, and `meshctl doctor` shows
advice for them. Waiting for these warnings to clear is not practical. Some remain for minutes, a day or two weeks after
the event. Others remain until an upgrade finishes, so an upgrade that waited for them would never finish.

The names and durations are documented at https://docs.ceph.com/en/reef/rados/operations/health-checks/
"""

from collections.abc import Mapping

from meshctl.contract.alert import Alert

_HEARTBEATS = (
    "Ceph shows this warning for 15 minutes after it detects slow OSD heartbeats. If it recurs, "
    "run `meshctl certify` to test the links between the hosts."
)
_SLOW_DISK = (
    "Ceph shows this warning for a day after an operation took over 5 s. "
    "Such delays can occur on a busy hard disk at startup. "
    "If the warning recurs, find the OSD with `ceph health detail` and check its disk with `smartctl -a`."
)
_CRASH = (
    "`ceph crash ls-new` and `ceph crash info ID` show what crashed. "
    "Ceph shows the warning for two weeks, or until you run `ceph crash archive-all`."
)
_SCRUBS = (
    "Scrubs are overdue. Ceph catches up while the disks are idle. "
    "If the warning persists, run `ceph pg deep-scrub PG` for each placement group in `ceph health detail`."
)
_DYING = (
    "A disk is starting to fail. Find the OSD with `ceph health detail` and check its disk with `smartctl -a`. "
    "Have a replacement ready."
)
_UPGRADE = "An upgrade is in progress. If it was interrupted, run the same `meshctl upgrade` again."
_REQUIRE = (
    f"{_UPGRADE} Do not set `require-osd-release` yourself: "
    "Ceph 18 shows this warning even while OSDs still run Ceph 16 "
    "(`ceph versions`)."
)
_DAMAGED = (
    "The copies of some data differ. Find the placement groups with `ceph health detail`, "
    "and run `ceph pg repair PG` to restore the correct copy."
)

_DAEMON_KEYS = "Run `meshctl upgrade`, which gives Ceph's daemons keys of the new type."
_CLIENT_KEYS = (
    "Some clients have keys of the old type, and `ceph health detail` names them. Instances need such a key until all "
    "hosts run Linux 7.0. After that, `meshctl upgrade --rotate-keys` replaces it."
)

OLD_DAEMON_KEYS = frozenset({"AUTH_INSECURE_SERVICE_KEY_TYPE", "AUTH_INSECURE_SERVICE_TICKETS"})
"""The checks that Ceph reports as errors after its upgrade, although it serves all data."""

NON_BLOCKING: Mapping[str, str] = {
    **dict.fromkeys(OLD_DAEMON_KEYS, _DAEMON_KEYS),
    "AUTH_INSECURE_CLIENT_KEY_TYPE": _CLIENT_KEYS,
    "AUTH_INSECURE_KEYS_ALLOWED": _CLIENT_KEYS,
    "AUTH_INSECURE_KEYS_CREATABLE": _CLIENT_KEYS,
    "AUTH_INSECURE_ROTATING_SERVICE_KEY_TYPE": "These keys expire within three hours after `meshctl upgrade`.",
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
    "MON_DISK_LOW": "A monitor stops itself when less than 5 % of its file system is free. `meshctl doctor` lists "
    "the largest directories.",
    "TELEMETRY_CHANGED": "Accept the new telemetry reports and their license with "
    "`ceph telemetry on --license sharing-1-0`, or stop all reports with `ceph telemetry off`.",
}
"""Advice for each Ceph health check that does not stop a meshctl run."""

BLOCKING: Mapping[str, str] = {
    "MON_DISK_CRIT": "The monitor stops itself below 5 % free space. Free some disk space immediately.",
    "POOL_NO_REDUNDANCY": "`ceph health detail` lists the pools. To keep three copies, "
    "run `ceph osd pool set POOL size 3`",
    "POOL_APP_NOT_ENABLED": "`ceph health detail` shows the pool and the command that fixes it.",
    "SLOW_OPS": "Operations have been blocked for over 30 s. `ceph health detail` lists the daemons, "
    "and `ceph osd perf` shows slow disks.",
    "PG_DAMAGED": _DAMAGED,
    "OSD_SCRUB_ERRORS": _DAMAGED,
}
"""Advice for the Ceph health checks that cause a meshctl run to fail."""

_ALERTS = {
    "MON_DOWN": "monitor-down",
    "PG_AVAILABILITY": "data-unavailable",
    "POOL_BACKFILLFULL": "full-osd",
    "OSDMAP_FLAGS": "flag-left-behind",
    "OSD_FLAGS": "flag-left-behind",
}
_WITHOUT_ALERT = (
    # The alerts `osd-down` and `system-disk-full` report these.
    *("OSD_DOWN", "OSD_HOST_DOWN", "PG_DEGRADED", "MON_DISK_LOW"),
    # Ceph raises these after ordinary reboots.
    *("OSD_SLOW_PING_", "BLUESTORE_SLOW_OP_ALERT"),
    # Older kernels need the old type of key.
    *("AUTH_INSECURE_CLIENT_", "AUTH_INSECURE_KEYS_", "AUTH_INSECURE_ROTATING_"),
)
"""The beginnings of the names of the health checks that raise no alert."""


def alerts(check: str) -> tuple[Alert, ...]:
    """Return the alerts of a health check that is not a known issue."""
    if check in _ALERTS:
        return (Alert(_ALERTS[check]),)
    return () if check.startswith(_WITHOUT_ALERT) else (Alert("ceph-warning", {"check": check}),)


def advice(check: str) -> str:
    """Return the advice for a health check, or "" if there is none."""
    return NON_BLOCKING.get(check) or BLOCKING.get(check, "")
