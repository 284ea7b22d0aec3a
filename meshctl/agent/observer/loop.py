"""Run each probe in a thread of its own, so that one that waits for a hung part delays no other."""

import json
import logging
import math
import threading
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from meshctl.agent.system import System

from . import connections, daemons, files, guest_disks, guests, networks, packet_filter, probation, router_filter
from .osds import OsdProbe
from .peers import Peers
from .record import Fault, ObserverRecord, Reading
from .system_disk import SystemDiskProbe
from .uplink import UplinkProbe
from .writes import WriteProbe

PUBLISH = 2
AGAIN = 3
"""The most seconds between two runs of a probe that has failed, or has found a fault."""
VALID = 45
"""The seconds by which the next reading may be late before the last one no longer counts."""

_log = logging.getLogger(__name__)


@dataclass
class Probe:
    """A measurement that is repeated after `every` seconds. A fault counts once it has been seen for `lasting`."""

    read: Callable[[], Reading]
    every: float
    lasting: float = 0
    gap: float = 0
    """The seconds for which a fault may vanish and still count, as a service does while it starts and fails again."""
    optional: bool = False
    """Whether the record counts as complete without a current reading. The last reading then stays in it."""
    reading: Reading = field(default_factory=Reading)
    expires: float = -math.inf
    error: str = "it has no result yet"
    _seen: dict[tuple[str, str], tuple[float, float, Fault]] = field(default_factory=dict)
    """The times at which each fault was first and last seen."""

    def run(self, system: System) -> float:
        """Take one reading, and return the seconds until the next."""
        try:
            reading = self.read()
        except Exception as error:  # noqa: BLE001  (the record reports it, and the other probes must go on)
            self.error = str(error) if isinstance(error, OSError) else repr(error)
            return AGAIN
        now, faults = system.monotonic(), _by_part(reading.faults)
        recent = {key: seen for key, seen in self._seen.items() if now - seen[1] < system.stretched(self.gap)}
        self._seen = recent | {key: (self._seen.get(key, (now,))[0], now, one) for key, one in faults.items()}
        lasting = [one for first, last, one in self._seen.values() if last - first >= system.stretched(self.lasting)]
        self.reading, self.error = Reading(lasting, reading.figures), "it takes too long"
        self.expires = now + self.every + system.stretched(VALID)
        return min(self.every, AGAIN) if self._seen else self.every


def _by_part(faults: list[Fault]) -> dict[tuple[str, str], Fault]:
    return {(one.issue, one.part): one for one in faults}


class Observer:
    """The probes of one host, by their subjects."""

    def __init__(self, system: System, probes: Mapping[str, Probe]) -> None:
        self._system, self._probes, self._lock = system, probes, threading.Lock()
        self._logged: dict[tuple[str, str], Fault] = {}

    def publish(self) -> None:
        """Write the record, and log each fault that has begun or ended. `meshctl why` reads those lines."""
        with self._lock:
            now = self._system.monotonic()
            required = {subject: probe for subject, probe in self._probes.items() if not probe.optional}
            unknown = {subject: probe.error for subject, probe in required.items() if probe.expires < now}
            readings = [probe.reading for subject, probe in self._probes.items() if subject not in unknown]
            figures = {name: value for one in readings for name, value in one.figures.items()}
            faults = [fault for one in readings for fault in one.faults]
            ObserverRecord(self._system.date(), faults, figures, unknown).publish(self._system)
            last_seen = _by_part([fault for probe in self._probes.values() for fault in probe.reading.faults])
            for key in sorted(last_seen.keys() - self._logged.keys()):
                _log.warning("found %s [%s]: %s", *key, last_seen[key].evidence)
            for key in sorted(self._logged.keys() - last_seen.keys()):
                _log.warning("cleared %s [%s]", *key)
            self._logged = last_seen

    def repeat(self, probe: Probe) -> None:
        while True:
            before, was_unknown = probe.reading.faults, probe.expires < self._system.monotonic()
            pause = probe.run(self._system)
            if was_unknown or probe.reading.faults != before:
                self.publish()
            self._system.sleep(self._system.polling_interval(pause))


def create_probes(system: System, settings: Mapping[str, Any]) -> dict[str, Probe]:
    """Return the probes for the settings that `meshctl/services/observer/files.py` renders."""
    name, peers = settings["name"], Peers(system, settings["name"], settings["hosts"])
    osds = OsdProbe(system, settings, peers)
    probes = {
        "the system disk": Probe(SystemDiskProbe(system).read, 15),
        "the OSDs' disks": Probe(osds.measure, 1),
        "bypassed disks": Probe(osds.judge, 0.5),
        "the return of bypassed disks": Probe(osds.test_bypassed_disks, probation.TEST_EVERY),
        "the daemons": Probe(daemons.DaemonProbe(system, name, settings["ports"]).read, 4),
        "failed services": Probe(partial(daemons.failed_units, system), 10, lasting=12, gap=7),
        "the configuration files": Probe(partial(files.read, system, uses_frr=settings["frr"]), 5, lasting=3),
    }
    routers = router_filter.RouterFilter(system, settings)
    probes["the limits of OVN's routers"] = Probe(routers.read, routers.every)
    if settings["limits"]:
        probes["the firewall"] = Probe(partial(packet_filter.read, system), packet_filter.EVERY)
    if settings["uplink"]:
        probes["the uplink"] = Probe(UplinkProbe(system, settings["uplink"], peers).read, 1)
    if settings["pool"]:
        probes["writes"] = Probe(WriteProbe(system, name, settings["pool"]).read, 2)
        probes["the networks"] = Probe(partial(networks.read, system, settings), 30, lasting=5)
        probes["the instances"] = Probe(partial(guests.read, system, name, settings["lan_ports"]), 30, lasting=15)
        probes["the instances' networks"] = Probe(partial(connections.read, system, settings), connections.EVERY)
        probes["the instances' disks"] = Probe(
            guest_disks.GuestDiskProbe(system).read, guest_disks.EVERY, optional=True
        )
    return probes


def main(system: System, settings_file: str) -> None:
    """Run until the service is stopped."""
    probes = create_probes(system, json.loads(system.path(settings_file).read_text()))
    observer = Observer(system, probes)
    for probe in probes.values():
        threading.Thread(target=observer.repeat, args=(probe,), daemon=True).start()
    while True:
        observer.publish()
        system.sleep(PUBLISH)
