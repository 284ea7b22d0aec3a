"""The probe that compares this host's OSD disks with those of the other hosts, and bypasses a faulty one."""

import math
from collections.abc import Iterator, Mapping
from typing import Any

from meshctl.agent.system import System

from . import bypass, osd_disks
from .bypass import Storage
from .peers import Peers
from .record import Fault, Reading

BYPASSED, STALLING = "disk-bypassed", "disk-stalling"
TOPIC = "osds"
LOST = 15
"""The seconds of silence after which a host counts as lost although it has a route. A restart takes less."""
_OWN_REVIEW, _OTHERS_REVIEW, _IDLE_REVIEW = 3, 30, 600
"""The seconds between two reviews with a faulty disk on this host, on another host, and on none."""


class OsdProbe:
    """The disks of the host `settings["name"]`. Ceph's monitors are asked often only while a disk is suspect."""

    def __init__(self, system: System, settings: Mapping[str, Any], peers: Peers) -> None:
        self._system, self._settings, self._name, self._peers = system, settings, settings["name"], peers
        self._disks: dict[int, osd_disks.Disk] = {}
        self._claims: dict[int, dict[str, Any]] = {}
        self._faults: list[Fault] = []
        self._reviewed = self._busy = -math.inf

    def measure(self) -> Reading:
        """Sample the disks and tell the other hosts. This is a probe of its own, so it never waits for a monitor."""
        self._disks = osd_disks.measure(self._system, self._disks)
        delays = {str(osd): round(disk.delay, 3) for osd, disk in self._disks.items()}
        self._peers.share(TOPIC, {"delays": delays, "faulty": bool(self._faults)})
        return Reading(figures={"osd_seconds": delays, "heard": sorted(self._peers.values(TOPIC))})

    def judge(self) -> Reading:
        if self._system.monotonic() - self._reviewed >= self._review_interval():
            storage = Storage.read(self._system)
            bypass.review(self._system, storage, self._why_unusable)
            self._claims, self._reviewed = storage.claims, self._system.monotonic()
            self._busy = self._reviewed if storage.is_busy else self._busy
            self._faults = list(self._find_faults(storage))
        return Reading(self._faults)

    def _review_interval(self) -> float:
        delays = self._other_delays().values()
        quickest = [min(delays)] if delays else []
        if self._faults or any(disk.verdict(self._system, quickest) for disk in self._disks.values()):
            return _OWN_REVIEW
        faulty = any(one["faulty"] for one in self._peers.values(TOPIC).values())
        slowing = any(disk.slow_times for disk in self._disks.values())
        return _OTHERS_REVIEW if self._claims or faulty or slowing else _IDLE_REVIEW

    def _other_delays(self) -> dict[int, float]:
        return {int(osd): delay for one in self._peers.values(TOPIC).values() for osd, delay in one["delays"].items()}

    def _why_unusable(self, osd: int, host: str) -> str:
        """Return why an OSD that is up is of no use. Ceph keeps it up while only one host is left to report it."""
        if host == self._name or host not in self._settings["hosts"]:
            return ""
        if not self._peers.is_routed(host) or self._peers.silence(host, TOPIC) > self._system.stretched(LOST):
            return f"{host} is not heard"
        hangs = self._other_delays().get(osd, 0) >= self._system.stretched(osd_disks.HANG)
        return f"the disk of osd.{osd} on {host} hangs" if hangs else ""

    def _find_faults(self, storage: Storage) -> Iterator[Fault]:
        for osd, claim in storage.claims.items():
            if claim["host"] == self._name and storage.is_held(osd):
                yield _bypassed(osd, claim)
        classes, delays, elsewhere = storage.classes, self._other_delays(), storage.elsewhere(self._name)
        for osd, disk in self._disks.items():
            alike = [delays[one] for one in elsewhere if one in delays and classes[one] == classes.get(osd)]
            if osd in storage.osds and not storage.is_held(osd) and (verdict := disk.verdict(self._system, alike)):
                yield self._try_bypass(storage, osd, verdict, _symptom(disk, verdict, alike))

    def _try_bypass(self, storage: Storage, osd: int, verdict: str, symptom: str) -> Fault:
        claim = {"host": self._name, "uuid": storage.osds[osd]["uuid"], "symptom": symptom, **self._identify(osd)}
        if not (obstacle := self._obstacle(storage, osd, verdict)):
            try:
                bypass.hold_down(self._system, osd, claim)
            except OSError as error:
                obstacle = f"the attempt has failed ({error})"
            else:
                self._disks[osd] = osd_disks.Disk()
                return _bypassed(osd, claim)
        evidence = f"{claim['part']} {symptom}. It is not bypassed, because {obstacle}"
        return Fault(STALLING, claim["part"], evidence, {"osd": str(osd), "path": claim["path"]})

    def _obstacle(self, storage: Storage, osd: int, verdict: str) -> str:
        if not self._settings["bypass"]:
            return "ceph.bypass_disks is false"
        if "noup" in storage.osds[osd]["state"]:
            return "it already has the flag noup"
        if verdict == osd_disks.SLOW and not storage.has_spare_copies:
            return "a pool would be left without redundancy"
        busy = self._system.monotonic() - self._busy < osd_disks.SLOW_FOR
        if verdict == osd_disks.SLOW and (busy or self._system.lock_is_held()):
            return "a scrub, a recovery or a run of meshctl may be the cause"
        return storage.obstacle(self._name, self._why_unusable)

    def _identify(self, osd: int) -> dict[str, str]:
        """Name the disk from what the OSD has reported at its start, because a hung disk answers no inquiry."""
        (metadata,) = self._system.ceph({"prefix": "osd metadata", "id": osd, "format": "json"})
        names = [metadata.get("bluestore_bdev_partition_path", ""), metadata.get("bluestore_bdev_devices", "")]
        paths = {self._system.path(path).resolve().name: path for path in self._settings["disks"]}
        path = next((paths[one] for name in names if (one := name.removeprefix("/dev/")) in paths), f"/dev/{names[1]}")
        serials = ", ".join(one.partition("=")[2] for one in metadata.get("device_ids", "").split(","))
        return {"path": path, "part": f"osd.{osd} on {path} ({serials or 'no serial number'})"}


def _symptom(disk: osd_disks.Disk, verdict: str, alike: list[float]) -> str:
    if verdict == osd_disks.HUNG:
        return f"completed no request for {disk.waiting:.0f} s"
    return f"took {disk.latency:.2f} s for a commit, against {min(alike):.3f} s on another host"


def _bypassed(osd: int, claim: Mapping[str, Any]) -> Fault:
    evidence = f"{claim['part']} {claim['symptom']}, and is kept down"
    return Fault(BYPASSED, claim["part"], evidence, {"osd": str(osd), "path": claim["path"]})
