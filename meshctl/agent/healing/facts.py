"""Read the hosts' state from Incus and Ceph, and the agents' records from Ceph's config-key store."""

import json
from dataclasses import asdict, dataclass
from typing import Any

from meshctl.agent import database, fencing
from meshctl.agent.database import NORMAL
from meshctl.agent.fencing import KEYS
from meshctl.agent.system import System

FLAPS, DAY = 3, 86400
"""A host that fails three times (`FLAPS`) within a day (`DAY`, in seconds) must run for a day before it is restored."""


@dataclass(frozen=True)
class Member:
    """A member of the Incus cluster."""

    name: str
    id: int
    endpoint: str
    state: int
    silence: float
    """Seconds since the member's last heartbeat."""
    threshold: float

    @property
    def address(self) -> str:
        """The member's loopback address, in brackets for IPv6."""
        return self.endpoint.rpartition(":")[0]

    @property
    def online(self) -> bool:
        """Whether the member has a recent heartbeat, even if it is evacuated."""
        return self.silence < self.threshold

    @property
    def serves(self) -> bool:
        """Whether instances may start on the member."""
        return self.online and self.state == NORMAL

    def runs_itself(self, osd: dict[str, Any]) -> bool:
        """Return whether an OSD of the OSD map last ran at the member's address."""
        return bool(osd["public_addr"].startswith(f"{self.address}:"))


@dataclass(frozen=True)
class HealingRecord:
    """The healing state of a host, as kept in Ceph's config-key store."""

    out: bool = False
    """Whether the host was evacuated by the healing agent, as opposed to an operator."""
    losses: tuple[float, ...] = ()
    """The times of the host's latest failure and of its other failures in the preceding 24 hours."""
    starting: tuple[int, ...] = ()
    """The IDs of the instances that have yet to start on a different host."""

    @classmethod
    def of(cls, name: str, keys: dict[str, str]) -> "HealingRecord":
        """Return a host's record from the entries of the config-key store."""
        kept = json.loads(keys.get(f"{KEYS}{name}", "{}"))
        return cls(kept.get("out", False), tuple(kept.get("losses", ())), tuple(kept.get("starting", ())))

    @property
    def flaps(self) -> bool:
        """Whether the host was lost too often to be restored at once."""
        return len(self.losses) >= FLAPS

    def store_command(self, name: str) -> dict[str, Any]:
        """Return the Ceph command that stores this record for the named host."""
        return {**fencing.record("set", name), "val": json.dumps(asdict(self))}


@dataclass(frozen=True)
class Storage:
    """Ceph's OSD map and CRUSH tree, and the agents' entries in the config-key store."""

    osdmap: dict[str, Any]
    keys: dict[str, str]
    tree: dict[str, Any]

    def record(self, name: str) -> HealingRecord:
        """Return the healing record of a host, or an empty record if none is stored."""
        return HealingRecord.of(name, self.keys)

    def last_alive(self, name: str) -> float:
        """Return the time at which a host's agent last recorded in Ceph that the host is alive.

        An agent writes this timestamp only while the Incus daemon on its host is offline.
        """
        return float(self.keys.get(f"{KEYS}{name}/alive", 0))

    def fenced(self, address: str) -> bool:
        """Return whether the OSDs reject every client at this address."""
        return fencing.whole_host(address) in self.osdmap["blocklist"]

    def osds(self, member: Member) -> list[dict[str, Any]]:
        """Return the OSDs that last ran at a member's address, or in its virtual machines, as CRUSH tells."""
        listed = [osd for one in self.tree["nodes"] if one["name"] == member.name for osd in one["children"]]
        return [osd for osd in self.osdmap["osds"] if member.runs_itself(osd) or osd["osd"] in listed]


def members(system: System) -> dict[str, Member]:
    """Return the Incus cluster members by name, oldest first."""
    return {row[0]: Member(*row) for row in system.sql(database.HEARTBEATS)[0]}


def storage(system: System) -> Storage:
    """Read the current OSD map and the agents' records from Ceph."""
    commands = (
        {"prefix": "osd dump", "keep": ["osds", "blocklist"]},
        {"prefix": "config-key dump", "key": KEYS},
        {"prefix": "osd tree"},
    )
    return Storage(*system.ceph(*({**one, "format": "json"} for one in commands)))
