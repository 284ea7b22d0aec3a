"""Hurry the election that removes a lost monitor from the quorum.

An election without one monitor lasts until the winner's `mon_election_timeout`. A monitor must sync its store before it
votes, so a permanently short timeout would let a slow disk prevent the quorum. Only the winner's first round is
therefore shortened. If a vote is late, the next round has Ceph's own timeout, without any help from an agent.
"""

from collections.abc import Collection
from typing import Any

from meshctl.agent.system import System

LEASE = 3
"""The `mon_lease` of `ceph.fast_failover`. The lost monitor's lease must end before the first round does."""
FIRST_ROUND = 2
"""The seconds of the first round, which begins about a second after the loss."""
_TIMEOUT = "mon_election_timeout"
_CALL = {"prefix": "quorum enter"}


def call(system: System, own_name: str, lost: str, routed: Collection[str]) -> None:
    """Call an election if a lost host is still in the quorum, and this host's monitor will win.

    The lowest rank wins. A call by any other monitor would start the winner's round with the long timeout.
    """
    members, monitor = _quorum_by_rank(_read_status(system, own_name)), f"mon.{own_name}"
    if lost in members and next(name for name in members if name == own_name or name in routed) == own_name:
        (config,) = system.ceph_daemon(monitor, {"prefix": "config diff", "format": "json"})
        system.ceph_daemon(monitor, *_election_commands(config["diff"]))


def is_pending(system: System, own_name: str, lost: str) -> bool:
    """Return whether this host's monitor is electing, or still has the lost host in its quorum."""
    status = _read_status(system, own_name)
    return status.get("state") == "electing" or lost in _quorum_by_rank(status)


def _election_commands(config: dict[str, Any]) -> list[dict[str, Any]]:
    """Return the commands that start a round and leave the timeout as it was. `config` has each value by its source.

    The round is not shortened if the lease is long, or if the owner has set a timeout in the configuration database.
    """
    timeout, lease = config.get(_TIMEOUT, {}), config.get("mon_lease")
    if not lease or float(lease["final"]) > LEASE or "mon" in timeout:
        return [_CALL]
    restore = (
        _set_timeout(timeout["override"]) if "override" in timeout else {"prefix": "config unset", "var": _TIMEOUT}
    )
    return [_set_timeout(FIRST_ROUND), _CALL, restore]


def _set_timeout(seconds: float) -> dict[str, Any]:
    return {"prefix": "config set", "var": _TIMEOUT, "val": [str(seconds)]}


def _read_status(system: System, own_name: str) -> dict[str, Any]:
    """Return the status of this host's monitor, which is empty if the host has none."""
    if not system.path(f"/run/ceph/ceph-mon.{own_name}.asok").exists():
        return {}
    return dict(*system.ceph_daemon(f"mon.{own_name}", {"prefix": "mon_status", "format": "json"}))


def _quorum_by_rank(status: dict[str, Any]) -> list[str]:
    if status.get("state") not in {"leader", "peon"}:
        return []
    return [one["name"] for one in status["monmap"]["mons"] if one["rank"] in status["quorum"]]
