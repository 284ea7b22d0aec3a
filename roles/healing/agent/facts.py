"""What Incus and Ceph say of the hosts, and what the agents keep in Ceph's config-key store."""

import json
from dataclasses import asdict, dataclass
from typing import Any

from meshctl.services.onhost import Daemons

LOCKED = "a run of meshctl holds the lock"
"""Why a host doesn't return yet."""

KEYS = "meshctl/healing/"

NORMAL, EVACUATED = 0, 2
"""States of a member in Incus' database (internal/server/db/node.go)."""

FLAPS, DAY = 3, 86400
"""A host that is taken over so often within so many seconds is not restored by itself."""

_MEMBERS = """SELECT name, id, address, state, strftime('%s', 'now') - strftime('%s', heartbeat),
COALESCE((SELECT CAST(value AS INTEGER) FROM config WHERE key = 'cluster.offline_threshold'), 20) FROM nodes"""


@dataclass(frozen=True)
class Member:
    """A server of Incus."""

    name: str
    id: int
    endpoint: str
    state: int
    silence: float
    """Seconds since its last heartbeat."""
    threshold: float

    @property
    def address(self) -> str:
        """Its loopback; in brackets for IPv6."""
        return self.endpoint.rpartition(":")[0]

    @property
    def online(self) -> bool:
        """Also of one that is evacuated."""
        return self.silence < self.threshold

    @property
    def serves(self) -> bool:
        """Whether instances may start there."""
        return self.online and self.state == NORMAL


@dataclass(frozen=True)
class Record:
    """What happened to a host."""

    out: bool = False
    """It is evacuated by healing, and not by an operator."""
    losses: tuple[float, ...] = ()
    """When it was taken over, within a day before the last time."""
    starting: tuple[int, ...] = ()
    """Instances that have yet to start elsewhere, by id."""

    @property
    def flaps(self) -> bool:
        """Whether it stays out."""
        return len(self.losses) >= FLAPS

    def keeping(self, name: str) -> dict[str, Any]:
        """The command that stores it."""
        return {"prefix": "config-key set", "key": f"{KEYS}{name}", "val": json.dumps(asdict(self))}


@dataclass(frozen=True)
class Storage:
    """Ceph's OSD map, and the agents' keys."""

    osdmap: dict[str, Any]
    keys: dict[str, str]

    def record(self, name: str) -> Record:
        """An empty one where nothing has happened."""
        kept = json.loads(self.keys.get(f"{KEYS}{name}", "{}"))
        return Record(kept.get("out", False), tuple(kept.get("losses", ())), tuple(kept.get("starting", ())))

    def sign(self, name: str) -> float:
        """When a host last said that it runs although its Incus doesn't."""
        return float(self.keys.get(f"{KEYS}{name}/alive", 0))

    def fenced(self, address: str) -> bool:
        """Whether OSDs refuse every client at this address."""
        return f"{address}:0/0" in self.osdmap["blocklist"]

    def osds(self, address: str) -> list[dict[str, Any]]:
        """Those that last ran there."""
        return [osd for osd in self.osdmap["osds"] if osd["public_addr"].startswith(f"{address}:")]


def members(daemons: Daemons) -> dict[str, Member]:
    """By name, oldest first."""
    return {row[0]: Member(*row) for row in daemons.sql(f"{_MEMBERS} ORDER BY id")[0]}


def storage(daemons: Daemons) -> Storage:
    """As it is now."""
    asked = ({"prefix": "osd dump", "keep": ["osds", "blocklist"]}, {"prefix": "config-key dump", "key": KEYS})
    return Storage(*daemons.ceph(*({**one, "format": "json"} for one in asked)))


def blocklist(operation: str, address: str) -> dict[str, Any]:
    """The command that adds or removes a whole host, as `meshctl replace` does."""
    return {"prefix": "osd blocklist", "blocklistop": operation, "addr": f"{address}:0/0", "expire": 365.0 * DAY}
