"""Hold an OSD down while the other copies of its data are complete, and let it back in when it works or is needed.

An OSD is bypassed while it has both the flag `noup` and a claim in Ceph's config-key store. The claim tells the flag
from the owner's own, and keeps two hosts from acting at once. The owner ends a bypass by removing the flag.
"""

import json
import logging
from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Any

from meshctl.agent.system import System

from .probation import READ_HISTORIES, History

KEYS = "meshctl/bypass/"
READ_CLAIMS: dict[str, Any] = {"prefix": "config-key dump", "key": KEYS, "format": "json"}
SETTLING = 30
"""The seconds that a host gets to act on its claim, and that the placement groups get to peer afterwards."""

_COMPLETE = frozenset({"active", "clean", "laggy", "wait", "scrubbing", "deep", "snaptrim", "snaptrim_wait"})
_LACKING = frozenset({"undersized", "degraded"})
_CATCHING_UP = _LACKING | {"remapped", "recovering", "recovery_wait", "backfilling", "backfill_wait"}
_BUSY = frozenset({"scrubbing", "snaptrim", "recovering", "backfilling"})
_BLOCKED = frozenset({"peered", "down", "incomplete", "stale", "recovery_unfound", "backfill_unfound", "inconsistent"})
_SPARE_COPIES = 2

WhyUnusable = Callable[[int, str], str]
"""A function that returns why an OSD on a host is of no use although it is up, or ""."""

_log = logging.getLogger(__name__)


def claims_in(keys: dict[str, str]) -> dict[int, dict[str, Any]]:
    """Return the claims in the answer to `READ_CLAIMS`, by the number of their OSD."""
    return {int(key.removeprefix(KEYS)): json.loads(value) for key, value in keys.items()}


@dataclass(frozen=True)
class Storage:
    """The state of Ceph at one moment."""

    claims: dict[int, dict[str, Any]]
    status: dict[str, Any]
    tree: dict[str, Any]
    osdmap: dict[str, Any]
    histories: dict[str, str]

    @classmethod
    def read(cls, system: System) -> "Storage":
        keys, status, tree, osdmap, histories = system.ceph(
            READ_CLAIMS,
            {"prefix": "status", "format": "json", "keep": ["pgmap", "mgrmap"]},
            {"prefix": "osd tree", "format": "json"},
            {"prefix": "osd dump", "format": "json", "keep": ["epoch", "flags", "pools", "osds", "crush_node_flags"]},
            READ_HISTORIES,
        )
        return cls(claims_in(keys), status, tree, osdmap, histories)

    @property
    def osds(self) -> dict[int, dict[str, Any]]:
        return {one["osd"]: one for one in self.osdmap["osds"]}

    @property
    def classes(self) -> dict[int, str]:
        return {one["id"]: one.get("device_class", "") for one in self.tree["nodes"]}

    @property
    def states(self) -> set[str]:
        """The states that any placement group has."""
        groups = self.status["pgmap"].get("pgs_by_state") or [{"state_name": "unknown"}]
        return {state for one in groups for state in one["state_name"].split("+")}

    @property
    def is_busy(self) -> bool:
        """Whether Ceph's own work may load some disks more than others."""
        return bool(self.states & _BUSY)

    @property
    def has_spare_copies(self) -> bool:
        """Whether all data would still be redundant without one copy."""
        return all(pool["size"] > _SPARE_COPIES for pool in self.osdmap["pools"])

    def is_held(self, osd: int) -> bool:
        return osd in self.claims and "noup" in self.osds.get(osd, {}).get("state", ())

    def history(self, osd: int) -> History:
        return History.of(self.osds[osd], self.histories)

    def is_last_to_return(self, osd: int) -> bool:
        """Return whether no other OSD has come up since this one passed its trial, so that only it can lack data."""
        returned = self.history(osd).returned
        others = (one for number, one in self.osds.items() if number != osd)
        return bool(returned) and all(one["up_from"] <= returned for one in others)

    def elsewhere(self, host: str) -> dict[int, str]:
        """Return the other hosts' OSDs that are in, each with its host."""
        buckets = (one for one in self.tree["nodes"] if one["type"] == "host" and one["name"] != host)
        return {osd: one["name"] for one in buckets for osd in one["children"] if self.osds.get(osd, {}).get("in")}

    def missing_elsewhere(self, host: str, why_unusable: WhyUnusable) -> str:
        """Describe a copy on another host that is unavailable."""
        for osd, home in self.elsewhere(host).items():
            if not self.osds[osd]["up"]:
                return f"osd.{osd} on {home} is down"
            if reason := why_unusable(osd, home):
                return reason
        return ""

    def obstacle(self, osd: int, host: str, why_unusable: WhyUnusable) -> str:
        """Return why an OSD of a host may not be bypassed, or ""."""
        if "nodown" in self.osdmap["flags"].split(","):
            return "the flag nodown is set"
        if others := {one["host"] for one in self.claims.values()} - {host}:
            return f"a disk of {min(others)} is already bypassed"
        if flagged := self.osdmap["crush_node_flags"].keys() - {host}:
            return f"{min(flagged)} is in maintenance"
        if not self.status["mgrmap"]["available"]:
            return "no manager reports the state of the other copies"
        unusual = self.states - _COMPLETE
        if any(map(self.is_held, self.claims)):
            unusual -= _LACKING
        if self.is_last_to_return(osd):  # A disk that has returned may hang again under the load of its recovery.
            unusual -= _CATCHING_UP
        return self.missing_elsewhere(host, why_unusable) or (f"placement groups are {min(unusual)}" if unusual else "")


def _noup(verb: str, osd: int) -> dict[str, Any]:
    return {"prefix": f"osd {verb}-group", "flags": "noup", "who": [f"osd.{osd}"]}


def _withdrawal(osd: int) -> dict[str, Any]:
    return {"prefix": "config-key rm", "key": f"{KEYS}{osd}"}


def hold_down(system: System, osd: int, claim: dict[str, Any], history: History) -> None:
    """Bypass an OSD. Raises OSError if Ceph could not serve all data without it, or another host has a claim too."""
    _, _, keys = system.ceph(
        {"prefix": "osd ok-to-stop", "ids": [str(osd)], "to": "mgr"},
        {"prefix": "config-key set", "key": f"{KEYS}{osd}", "val": json.dumps(claim)},
        READ_CLAIMS,
    )
    if any(one["host"] != claim["host"] for one in claims_in(keys).values()):
        system.ceph(_withdrawal(osd))
        raise OSError("another host is bypassing a disk")
    system.ceph(_noup("set", osd), {"prefix": "osd down", "ids": [str(osd)]}, history.store_command(osd))
    _log.warning("osd.%d is marked down and kept down", osd)


def return_to_service(system: System, storage: Storage, osd: int) -> None:
    """End the bypass of an OSD whose disk has passed its trial."""
    history = replace(storage.history(osd), returned=storage.osdmap["epoch"])
    system.ceph(history.store_command(osd), _noup("unset", osd), _withdrawal(osd))
    del storage.claims[osd]
    _log.warning("osd.%d may come up again, because its disk answers well", osd)


def review(system: System, storage: Storage, why_unusable: WhyUnusable) -> None:
    """End each bypass that is over or unsafe. Every host does so, because the OSD's own may have been replaced."""
    for osd, claim in list(storage.claims.items()):
        settled = abs(system.date() - claim["time"]) > system.stretched(SETTLING)
        if not storage.is_held(osd):
            if settled:
                system.ceph(_withdrawal(osd))
                del storage.claims[osd]
        elif reason := _why_needed(storage, osd, why_unusable, settled=settled):
            system.ceph(_noup("unset", osd), _withdrawal(osd))
            del storage.claims[osd]
            _log.warning("osd.%d may come up again, because %s", osd, reason)


def _why_needed(storage: Storage, osd: int, why_unusable: WhyUnusable, *, settled: bool) -> str:
    claim, state = storage.claims[osd], storage.osds[osd]
    if state["uuid"] != claim["uuid"]:
        return "its disk is being replaced"
    if settled and state["up"]:
        return "it was never marked down"
    if settled and (blocked := storage.states & _BLOCKED):
        return f"placement groups are {min(blocked)}"
    copied_elsewhere = not state["in"] and not storage.states & _LACKING
    return "" if copied_elsewhere else storage.missing_elsewhere(claim["host"], why_unusable)
