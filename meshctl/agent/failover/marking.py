"""The hosts' votes on a lost host, and the marking of its OSDs. Both are kept in Ceph's config-key store.

A vote can be stored only with a quorum of monitors, so a host that is itself cut off has none.
"""

import json
import math
from collections.abc import Collection
from dataclasses import asdict, dataclass, replace
from typing import Any

from meshctl.agent.system import System

KEYS = "meshctl/failover/"
FRESH = 5
"""The seconds for which a vote counts. With clocks that differ by more, Ceph is left to notice a loss by itself."""
MOST_MARKINGS, PERIOD = 3, 300
"""The OSDs of a host that is marked three times (`MOST_MARKINGS`) within five minutes (`PERIOD`) are held down."""


@dataclass(frozen=True)
class MarkingHistory:
    """The times of a host's latest markings, and whether the agents have set `noup` for it."""

    markings: tuple[float, ...] = ()
    held: bool = False

    @classmethod
    def of(cls, name: str, keys: dict[str, str]) -> "MarkingHistory":
        stored = json.loads(keys.get(f"{KEYS}{name}", "{}"))
        return cls(tuple(stored.get("markings", ())), stored.get("held", False))

    def store_command(self, name: str) -> dict[str, Any]:
        return {"prefix": "config-key set", "key": f"{KEYS}{name}", "val": json.dumps(asdict(self))}


@dataclass(frozen=True)
class Ballot:
    """The votes on the host `name`, and the state of Ceph when they were read."""

    name: str
    keys: dict[str, str]
    tree: dict[str, Any]
    osdmap: dict[str, Any]

    @property
    def record(self) -> MarkingHistory:
        return MarkingHistory.of(self.name, self.keys)

    def is_unanimous(self, system: System, voters: Collection[str]) -> bool:
        """Return whether each of the voters has just reported that it cannot reach the host."""
        votes = (float(self.keys.get(_vote_key(self.name, voter), -math.inf)) for voter in voters)
        return all(abs(system.date() - vote) < system.stretched(FRESH) for vote in votes)

    def running_osds(self) -> list[int]:
        return [osd["id"] for osd in self._osds_by_host().get(self.name, ()) if osd["status"] == "up"]

    def obstacle(self) -> str:
        """Return why the host's OSDs must not be marked down, or ""."""
        if "nodown" in self.osdmap["flags"].split(","):
            return "the flag nodown is set"
        hosts = self._osds_by_host()
        failed = {
            name for name, osds in hosts.items() if any(one["reweight"] and one["status"] != "up" for one in osds)
        }
        for pool in self.osdmap["pools"]:
            if pool["size"] - len({*failed, self.name}) * math.ceil(pool["size"] / len(hosts)) < pool["min_size"]:
                return f"the pool {pool['pool_name']} would have too few copies"
        return ""

    def _osds_by_host(self) -> dict[str, list[dict[str, Any]]]:
        nodes = {one["id"]: one for one in self.tree["nodes"]}
        hosts = (one for one in nodes.values() if one["type"] == "host" and one["children"])
        return {host["name"]: [nodes[child] for child in host["children"]] for host in hosts}


def _vote_key(name: str, voter: str) -> str:
    return f"{KEYS}{name}/{voter}"


def _dump() -> dict[str, Any]:
    return {"prefix": "config-key dump", "key": KEYS, "format": "json"}


def _noup(verb: str, name: str) -> dict[str, Any]:
    return {"prefix": f"osd {verb}-group", "flags": "noup", "who": [name]}


def vote(system: System, name: str, voter: str) -> Ballot:
    """Report that the voter cannot reach a host, and return all votes on that host."""
    _, keys, tree, osdmap = system.ceph(
        {"prefix": "config-key set", "key": _vote_key(name, voter), "val": str(system.date())},
        _dump(),
        {"prefix": "osd tree", "format": "json"},
        {"prefix": "osd dump", "format": "json", "keep": ["flags", "pools"]},
    )
    return Ballot(name, keys, tree, osdmap)


def withdraw(system: System, name: str, voter: str) -> None:
    system.ceph({"prefix": "config-key rm", "key": _vote_key(name, voter)})


def delete_leftover_votes(system: System, names: Collection[str], voter: str) -> None:
    """Delete the voter's votes on these hosts. A vote stays if `withdraw` fails or the service restarts before it."""
    (keys,) = system.ceph(_dump())
    for name in names:
        if _vote_key(name, voter) in keys:
            withdraw(system, name, voter)


def mark_down(system: System, ballot: Ballot) -> MarkingHistory:
    """Mark a host's OSDs down, and hold them down if the host flaps. Return the host's new record.

    The OSDs are not declared dead, so their successors wait for the read lease, and no client can read old data.
    """
    now = system.date()
    earlier = (then for then in ballot.record.markings if system.stretched(FRESH) < now - then < PERIOD)
    record = replace(ballot.record, markings=(*earlier, now))
    record = replace(record, held=record.held or len(record.markings) >= MOST_MARKINGS)
    down = {"prefix": "osd down", "ids": [str(number) for number in ballot.running_osds()]}
    commands = [down, record.store_command(ballot.name)]
    if record.held:
        commands.append(_noup("set", ballot.name))
    system.ceph(*commands)
    return record


def replace_metadata_server(system: System, name: str) -> None:
    """Let a standby take over from the host's metadata server, if it has one. Ceph would wait for a minute."""
    system.ceph({"prefix": "mds fail", "role_or_gid": name})


def release(system: System, name: str) -> bool:
    """Let a host's OSDs come up again if the agents hold them down, and return whether they did."""
    record = MarkingHistory.of(name, *system.ceph(_dump()))
    if record.held:
        system.ceph(_noup("unset", name), replace(record, held=False).store_command(name))
    return record.held
