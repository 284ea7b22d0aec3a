"""The probe that compares this host's OSD disks with those of the other hosts, and bypasses a faulty one for a time."""

import math
from collections.abc import Iterator, Mapping
from typing import Any

from meshctl.agent.system import System

from . import bypass, osd_disks, probation
from .bypass import Storage
from .osd_disks import HUNG, SLOW, UNUSABLE
from .peers import Peers
from .record import Fault, Reading

BYPASSED, STALLING = "disk-bypassed", "disk-stalling"
TOPIC = "osds"
SLOW_DISKS = "slow_disks"
"""The figure with the evidence for each disk that is slow, but stays in service. Such a disk is no fault."""
LOST = 15
"""The seconds of silence after which a host counts as lost although it has a route. A restart takes less."""
_FAULTY = frozenset({HUNG, UNUSABLE})
_OWN_REVIEW, _OTHERS_REVIEW, _IDLE_REVIEW = 3, 30, 600
"""The seconds between two reviews with a faulty disk on this host, on another host, and on none."""


class OsdProbe:
    """The disks of the host `settings["name"]`. Ceph's monitors are asked often only while a disk is suspect."""

    def __init__(self, system: System, settings: Mapping[str, Any], peers: Peers) -> None:
        self._system, self._settings, self._name, self._peers = system, settings, settings["name"], peers
        self._disks: dict[int, osd_disks.DiskHistory] = {}
        self._claims: dict[int, dict[str, Any]] = {}
        self._trials: dict[tuple[int, float], probation.Trial] = {}
        """The trial of each bypassed disk whose delay is nearly over, by its OSD and the time of its bypass."""
        self._faults: list[Fault] = []
        self._slow_disks: list[str] = []
        self._reviewed = self._busy = -math.inf

    def measure(self) -> Reading:
        """Sample the disks and tell the other hosts. This is a probe of its own, so it never waits for a monitor."""
        self._disks = osd_disks.measure(self._system, self._disks)
        delays = {str(osd): round(disk.delay, 3) for osd, disk in self._disks.items()}
        self._peers.share(TOPIC, {"delays": delays, "faulty": bool(self._faults)})
        return Reading(figures={"osd_seconds": delays, "heard": sorted(self._peers.values(TOPIC))})

    def test_bypassed_disks(self) -> Reading:
        """Continue the trials. This is a probe of its own, because a test write may wait for its disk."""
        own = {osd: claim for osd, claim in self._claims.items() if claim["host"] == self._name}
        due = [
            (osd, claim["time"])
            for osd, claim in own.items()
            if probation.remaining_delay(self._system, claim) <= probation.FIRST_DELAY
        ]
        self._trials = {key: self._trials.get(key) or probation.Trial(self._system, key[0]) for key in due}
        for trial in self._trials.values():
            trial.test_disk()
        return Reading()

    def judge(self) -> Reading:
        if self._system.monotonic() - self._reviewed >= self._review_interval():
            storage = Storage.read(self._system)
            bypass.review(self._system, storage, self._why_unusable)
            self._return_recovered_disks(storage)
            self._claims, self._reviewed = storage.claims, self._system.monotonic()
            self._busy = self._reviewed if storage.is_busy else self._busy
            self._act_on_verdicts(storage)
        return Reading(self._faults, {SLOW_DISKS: self._slow_disks})

    def _act_on_verdicts(self, storage: Storage) -> None:
        """Bypass the faulty disks where that is safe, and note the slow ones."""
        faults = [self._bypassed(osd, claim) for osd, claim in self._own_claims(storage).items()]
        slow_disks = []
        for osd, verdict, symptom in self._verdicts(storage):
            if verdict == SLOW:
                slow_disks.append(f"{self._identify(osd)['part']} {symptom}")
            else:
                faults.append(self._try_bypass(storage, osd, verdict, symptom))
        self._faults, self._slow_disks = faults, slow_disks

    def _own_claims(self, storage: Storage) -> dict[int, dict[str, Any]]:
        return {osd: one for osd, one in storage.claims.items() if one["host"] == self._name and storage.is_held(osd)}

    def _return_recovered_disks(self, storage: Storage) -> None:
        for osd, claim in self._own_claims(storage).items():
            trial = self._trials.get((osd, claim["time"]))
            if trial and trial.is_passed and not probation.remaining_delay(self._system, claim):
                bypass.return_to_service(self._system, storage, osd)

    def _review_interval(self) -> float:
        delays = self._other_delays().values()
        quickest = [min(delays)] if delays else []
        if self._faults or any(disk.verdict(self._system, quickest) in _FAULTY for disk in self._disks.values()):
            return _OWN_REVIEW
        faulty = any(one["faulty"] for one in self._peers.values(TOPIC).values())
        slowing = self._slow_disks or any(disk.slow_commits for disk in self._disks.values())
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

    def _verdicts(self, storage: Storage) -> Iterator[tuple[int, str, str]]:
        """Yield the OSD, the verdict and the symptom of each disk in service that stands out."""
        for osd, disk in self._disks.items():
            if osd in storage.osds and not storage.is_held(osd):
                others = self._slowest_of_other_hosts(storage, storage.classes.get(osd, ""))
                if verdict := disk.verdict(self._system, others):
                    yield osd, verdict, _symptom(disk, verdict, others)

    def _slowest_of_other_hosts(self, storage: Storage, device_class: str) -> list[float]:
        """Return each other host's longest delay in a class. A busy placement group loads one disk of every host."""
        classes, delays = storage.classes, self._other_delays()
        slowest: dict[str, float] = {}
        for osd, host in storage.elsewhere(self._name).items():
            if osd in delays and classes[osd] == device_class and not storage.is_held(osd):
                slowest[host] = max(slowest.get(host, 0), delays[osd])
        return list(slowest.values())

    def _try_bypass(self, storage: Storage, osd: int, verdict: str, symptom: str) -> Fault:
        history = storage.history(osd).with_bypass(self._system.date())
        claim: dict[str, Any] = {"host": self._name, "uuid": history.uuid, "symptom": symptom, **self._identify(osd)}
        claim |= {"time": history.times[-1], "count": len(history.times)}
        if not (obstacle := self._obstacle(storage, osd, verdict)):
            try:
                bypass.hold_down(self._system, osd, claim, history)
            except OSError as error:
                obstacle = f"the attempt has failed ({error})"
            else:
                self._disks[osd] = osd_disks.DiskHistory()
                return self._bypassed(osd, claim)
        evidence = f"{claim['part']} {symptom}. It is not bypassed, because {obstacle}"
        return Fault(STALLING, claim["part"], evidence, {"osd": str(osd), "path": claim["path"]})

    def _bypassed(self, osd: int, claim: Mapping[str, Any]) -> Fault:
        evidence = f"{claim['part']} {claim['symptom']}, and is kept down{_duration(claim)}"
        if (trial := self._trials.get((osd, claim["time"]))) and trial.failure:
            evidence += f". It cannot return yet, because {trial.failure}"
        return Fault(BYPASSED, claim["part"], evidence, {"osd": str(osd), "path": claim["path"]})

    def _obstacle(self, storage: Storage, osd: int, verdict: str) -> str:
        if not self._settings["bypass"]:
            return "ceph.bypass_disks is false"
        if "noup" in storage.osds[osd]["state"]:
            return "it already has the flag noup"
        if verdict == UNUSABLE and not storage.has_spare_copies:
            return "a pool would be left without redundancy"
        busy = self._system.monotonic() - self._busy < osd_disks.SLOW_FOR
        if verdict == UNUSABLE and (busy or self._system.lock_is_held()):
            return "a scrub, a recovery or a run of meshctl may be the cause"
        return storage.obstacle(osd, self._name, self._why_unusable)

    def _identify(self, osd: int) -> dict[str, str]:
        """Name the disk from what the OSD has reported at its start, because a hung disk answers no inquiry."""
        (metadata,) = self._system.ceph({"prefix": "osd metadata", "id": osd, "format": "json"})
        names = [metadata.get("bluestore_bdev_partition_path", ""), metadata.get("bluestore_bdev_devices", "")]
        paths = {self._system.path(path).resolve().name: path for path in self._settings["disks"]}
        path = next((paths[one] for name in names if (one := name.removeprefix("/dev/")) in paths), f"/dev/{names[1]}")
        serials = ", ".join(one.partition("=")[2] for one in metadata.get("device_ids", "").split(","))
        return {"path": path, "part": f"osd.{osd} on {path} ({serials or 'no serial number'})"}


def _symptom(disk: osd_disks.DiskHistory, verdict: str, others: list[float]) -> str:
    if verdict == HUNG:
        return f"completed no request for {disk.waiting:.0f} s"
    return f"took {disk.latency:.2f} s for a commit, against {min(others):.3f} s on another host"


def _duration(claim: Mapping[str, Any]) -> str:
    count = probation.bypass_count(claim)
    if count == 1:
        return " until it answers well"
    length = "a day" if count >= probation.TOO_OFTEN else f"{probation.delay(claim) // 60} minutes"
    return f" for at least {length}, because it was bypassed {count} times within three hours"
