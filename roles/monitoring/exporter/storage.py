"""Ceph as a whole, and this host's disks."""

import json
import shutil
from collections.abc import Iterator

from meshctl.services.onhost import TIMERS, Daemons

from .sample import Settings, sample

_ASKED = (
    {"prefix": "status"},
    {"prefix": "osd tree"},
    {"prefix": "osd dump", "keep": ["flags"]},
    {"prefix": "config-key dump", "key": TIMERS},
)
_FIGURES = {
    "bytes_used": "used_bytes",
    "bytes_total": "size_bytes",
    "read_bytes_sec": "read_bytes_per_second",
    "write_bytes_sec": "written_bytes_per_second",
}
# Bit 3 of its status: "DISK FAILING"; bit 4: an attribute is beyond its limit (smartctl(8)).
_SMART = 'smartctl -q silent --nocheck=standby -H "$1"; echo $(($? & 24))'


def ceph(settings: Settings, daemons: Daemons) -> Iterator[str]:
    """From the monitors: the manager's own exporter would cost more than all of this, and ends with its host."""
    if not settings["watches"]:
        return
    status, tree, osdmap, timers = daemons.ceph(*({**one, "format": "json"} for one in _ASKED))
    for name, check in status["health"]["checks"].items():
        yield sample("ceph_check", not check["muted"], check=name)
    for key, name in _FIGURES.items():
        yield sample(f"ceph_{name}", status["pgmap"].get(key, 0))
    for group in status["pgmap"]["pgs_by_state"]:
        yield sample("ceph_placement_groups", group["count"], state=group["state_name"])
    yield sample("ceph_paused", "pause" in osdmap["flags"])
    hosts = {osd: one["name"] for one in tree["nodes"] if one["type"] == "host" for osd in one["children"]}
    for osd in (one for one in tree["nodes"] if one["type"] == "osd"):
        yield sample("ceph_osd_up", osd["status"] == "up", osd=osd["name"], host=hosts.get(osd["id"], "no host"))
    for key, value in timers.items():
        record, timer = json.loads(value), key.removeprefix(TIMERS)
        yield sample("timer_due_timestamp_seconds", record["due"], timer=timer)
        yield sample("timer_failed", bool(record["failure"]), timer=timer, why=record["failure"])


def smart(settings: Settings, daemons: Daemons) -> Iterator[str]:
    """Where smartmontools is installed."""
    for disk in settings["disks"] if shutil.which("smartctl") else ():
        yield sample("disk_failing", daemons.run("sh", "-c", _SMART, "sh", disk).strip() != "0", disk=disk)
