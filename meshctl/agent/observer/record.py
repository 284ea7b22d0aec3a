"""The dated record of one host, which `status`, the exporter, the gateway watch and keepalived read."""

import json
from dataclasses import asdict, dataclass, field
from typing import Any

from meshctl.agent.system import System

DIRECTORY = "/run/meshctl-observer"
FILE = f"{DIRECTORY}/record"
UNIT = "meshctl-observer.service"
OLD = 20
"""The age in seconds from which a record says nothing about its host."""


@dataclass(frozen=True)
class Fault:
    """A faulty part. `issue` is its name in `doctor`, and `details` has the values that the advice needs."""

    issue: str
    part: str
    evidence: str
    details: dict[str, str] = field(default_factory=dict)


@dataclass(frozen=True)
class Reading:
    """The result of one run of a probe."""

    faults: list[Fault] = field(default_factory=list)
    figures: dict[str, Any] = field(default_factory=dict)


@dataclass(frozen=True)
class ObserverRecord:
    """The current readings of all probes. `unknown` has the reason for each probe that has none."""

    time: float
    faults: list[Fault] = field(default_factory=list)
    figures: dict[str, Any] = field(default_factory=dict)
    unknown: dict[str, str] = field(default_factory=dict)

    @classmethod
    def parse(cls, text: str) -> "ObserverRecord":
        """Ignore the keys that a later version may add."""
        data = json.loads(text)
        faults = [Fault(one["issue"], one["part"], one["evidence"], one["details"]) for one in data["faults"]]
        return cls(data["time"], faults, data["figures"], data["unknown"])

    def has(self, issue: str) -> bool:
        return any(one.issue == issue for one in self.faults)

    def publish(self, system: System) -> None:
        draft = system.path(f"{FILE}.new")
        draft.write_text(json.dumps(asdict(self)))
        draft.replace(system.path(FILE))


def current(system: System) -> ObserverRecord | None:
    """Return this host's record, or None if it is missing or old."""
    found = ObserverRecord.parse(text) if (text := system.read(FILE)) else None
    return found if found and abs(system.date() - found.time) < system.stretched(OLD) else None


def reports(system: System, issue: str) -> bool:
    """Return whether this host's current record has a fault of this kind."""
    return (found := current(system)) is not None and found.has(issue)
