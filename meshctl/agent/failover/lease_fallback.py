"""Restore Ceph's own read lease while any OSD has a slow disk.

An OSD that waits for its disk confirms leases late, and the primary OSDs on healthy disks then stop serving reads. The
primary chooses the length of the lease, so the fallback applies to all OSDs. It is a separate, more specific entry in
the configuration database. The agents therefore never write the short lease, which only `bootstrap` knows to be safe.
"""

import json
import logging
import math
import threading
from collections.abc import Iterable, Mapping
from typing import Any

from meshctl.agent.system import System

from .disk_stalls import DiskStalls

OPTION = "osd_pool_default_read_lease_ratio"
SHORT_RATIO, STOCK_RATIO = "0.150000", "0.800000"
"""The lease as a share of `osd_heartbeat_grace`, as Ceph prints it. The ratios give 3 s and 16 s."""
ALL_OSDS = "osd/root:default"
KEY = "meshctl/slow-disk"
"""The config-key with the host, the OSD and the time of the latest report of a slow disk."""
READ_REPORT: dict[str, Any] = {"prefix": "config-key dump", "key": KEY, "format": "json"}
NEW_MAP: dict[str, Any] = {"prefix": "osd set", "key": "pglog_hardlimit", "yes_i_really_mean_it": True}
"""A command that only publishes a new OSD map, without which no OSD applies a new ratio. The flag is always set."""

HOLD = 2 * 86400
"""The seconds for which a report counts. A disk that stalls in every nightly backup keeps the fallback in force."""
REVIEW = 600
"""The seconds between two reports, and between two comparisons of the report with the configuration."""
_EVERY, _RETRY = 1, 10
_DELIVERY = 1
"""The seconds that the OSDs get to receive a new ratio before the new map."""

_log = logging.getLogger(__name__)


def ratios_by_target(config_dump: Iterable[Mapping[str, str]]) -> dict[str, str]:
    """Return the lease ratios in `ceph config dump`, keyed by their section and mask."""
    lines = (line for line in config_dump if line["name"] == OPTION)
    return {"/".join(filter(None, (line["section"], line["mask"]))): line["value"] for line in lines}


class LeaseFallback:
    """One host's part in the fallback. Each host reports its own disks, and any host ends the fallback."""

    def __init__(self, system: System, name: str) -> None:
        self._system, self._name, self._disks = system, name, DiskStalls(system)
        self._reported = self._reviewed = -math.inf
        self._needs_map = False

    def check(self) -> None:
        """Measure the disks once, and change the lease if that is due. After an OSError, the next call continues."""
        slow, now = self._disks.slow_osds(), self._system.monotonic()
        if slow and now - self._reported > REVIEW:
            report = {"host": self._name, "osd": slow[0], "time": self._system.date()}
            self._system.ceph({"prefix": "config-key set", "key": KEY, "val": json.dumps(report)})
            self._reported, self._reviewed = now, -math.inf
        if now - self._reviewed > REVIEW:
            self._review_lease()
            self._reviewed = now
        if self._needs_map:
            self._system.sleep(self._system.stretched(_DELIVERY))
            self._system.ceph(NEW_MAP)
            self._needs_map = False

    def _review_lease(self) -> None:
        """Add or remove the fallback. It never overrides a ratio that the owner has set."""
        keys, config = self._system.ceph(READ_REPORT, {"prefix": "config dump", "format": "json"})
        report, ratios = json.loads(keys.get(KEY, "{}")), ratios_by_target(config)
        if in_force := ratios.get(ALL_OSDS) == STOCK_RATIO:
            del ratios[ALL_OSDS]
        wanted = ratios == {"osd": SHORT_RATIO} and abs(self._system.date() - report.get("time", -math.inf)) < HOLD
        if wanted == in_force:
            return
        self._needs_map = True  # A command that times out may still take effect.
        if wanted:
            self._system.ceph({"prefix": "config set", "who": ALL_OSDS, "name": OPTION, "value": STOCK_RATIO})
            _log.warning("the disk of %s on %s stalls, so Ceph's own read lease applies", report["osd"], report["host"])
        else:
            self._system.ceph({"prefix": "config rm", "who": ALL_OSDS, "name": OPTION})
            _log.warning("the fallback to Ceph's own read lease has ended")


def start(system: System, name: str) -> None:
    """Watch the disks in a thread, so that a slow daemon never delays the beacons."""
    threading.Thread(target=_watch_disks, args=(system, name), daemon=True).start()


def _watch_disks(system: System, name: str) -> None:
    fallback, last = LeaseFallback(system, name), ""
    while True:
        try:
            fallback.check()
        except (OSError, ValueError, KeyError) as error:
            if repr(error) != last:
                _log.warning("cannot adapt the read lease to the disks: %s", last := repr(error))
            system.sleep(_RETRY)
        system.sleep(system.stretched(_EVERY))
