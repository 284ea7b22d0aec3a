"""`meshctl-drained.service` starts the daemons of a drained host again if Ceph can no longer serve I/O without them.

The host is then in the same state as an evacuated host that has booted: it votes and stores data, but runs no
instances. Each daemon is started only once, so that the service never works against a repair.
"""

import logging
from collections.abc import Collection, Sequence

from .system import System

REASON = "/run/meshctl-drain-undone"
"""The file that says why the daemons were started. A run that finds it does not continue with the drain."""

EVERY = 3
AFTER_LOSS = 5
"""The seconds for which I/O must be blocked while another host is unreachable."""
OTHERWISE = 30
"""The same time while all hosts are reachable. It outlasts the election and the peering that the drain causes."""

_BLOCKED = frozenset({"peered", "down", "incomplete", "laggy"})
"""The states of a placement group that serves no I/O because an OSD is missing or hangs."""

_log = logging.getLogger(__name__)


class DrainedHost:
    """The host `name`, on which the `units` ran before the drain. `peers` are the other hosts' loopback addresses."""

    def __init__(self, system: System, name: str, peers: Sequence[str], units: Sequence[str]) -> None:
        self._system, self._name, self._peers, self._units = system, name, peers, units

    def wait_until_needed(self) -> str:
        """Return why Ceph needs this host, or "" once the host is back in service or is shutting down."""
        since = None
        while self._system.run("systemctl", "is-system-running", check=False).strip() != "stopping":
            lost = [peer for peer in self._peers if not self._system.reaches(peer)]
            # The daemons of a host that is cut off from all others would help nobody.
            if len(lost) < len(self._peers) and (reason := self._why_blocked(lost)):
                since = since or self._system.monotonic()
                if self._system.monotonic() - since >= self._system.stretched(AFTER_LOSS if lost else OTHERWISE):
                    return reason
            elif self._system.lock_is_held() or self._stopped_units() or self._monitor_is_outside():
                since = None
            else:
                break
            self._system.sleep(EVERY)
        return ""

    def _why_blocked(self, lost: Collection[str]) -> str:
        """Return why Ceph serves no I/O, or "". A lost OSD stays up while only one host is left to report it."""
        try:
            status, osdmap = self._system.ceph(
                {"prefix": "status", "format": "json", "keep": ["pgmap"]},
                {"prefix": "osd dump", "format": "json", "keep": ["osds"]},
            )
        except OSError as error:
            return f"the monitors do not answer ({error})"
        for osd in osdmap["osds"]:
            if osd["up"] and osd["public_addr"].rpartition(":")[0].strip("[]") in lost:
                return f"the host of osd.{osd['osd']} is unreachable"
        states = (one["state_name"] for one in status["pgmap"].get("pgs_by_state", ()))
        return next((f"placement groups are {state}" for state in states if _BLOCKED & set(state.split("+"))), "")

    def _stopped_units(self) -> list[str]:
        states = self._system.run("systemctl", "is-active", *self._units, check=False).split()
        return [unit for unit, state in zip(self._units, states, strict=True) if state != "active"]

    def _monitor_is_outside(self) -> bool:
        """Return whether the monitor runs outside of a quorum, as it does between `quorum exit` and its stop."""
        return self._ask_monitor("mon_status", format="json").get("state") in {"probing", "electing"}

    def _ask_monitor(self, prefix: str, **arguments: str) -> dict[str, object]:
        socket = f"/run/ceph/ceph-mon.{self._name}.asok"
        if not self._system.path(socket).exists():
            return {}
        try:
            return self._system.ceph({"prefix": prefix, "to": socket, **arguments})[0] or {}
        except OSError as error:
            _log.warning("the monitor on this host does not answer: %s", error)
            return {}

    def undo_drain(self) -> None:
        """Start the stopped daemons and let the OSDs join. A unit that an upgrade has masked is started afterwards."""
        if self._monitor_is_outside():
            self._ask_monitor("quorum enter")
        pending, admitted = self._stopped_units(), False
        while pending or not admitted:
            pending = [unit for unit in pending if not self._start(unit)]
            admitted = admitted or self._admit_osds()
            self._system.sleep(EVERY)

    def _start(self, unit: str) -> bool:
        try:
            self._system.run("systemctl", "reset-failed", unit, check=False)  # Ceph allows three starts in 30 minutes.
            self._system.run("systemctl", "start", "--no-block", unit)
        except OSError as error:
            _log.warning("%s cannot be started yet: %s", unit, error)
            return False
        return True

    def _admit_osds(self) -> bool:
        try:
            (osdmap,) = self._system.ceph({"prefix": "osd dump", "format": "json", "keep": ["crush_node_flags"]})
            if "noup" in osdmap["crush_node_flags"].get(self._name, ()):
                self._system.ceph({"prefix": "osd unset-group", "flags": "noup", "who": [self._name]})
        except OSError as error:
            _log.warning("the flag noup cannot be unset yet: %s", error)
            return False
        return True


def main(system: System, name: str, peers: str, *units: str) -> None:
    """Watch Ceph until the host is back in service. `peers` is a comma-separated list of addresses."""
    host = DrainedHost(system, name, peers.split(","), units)
    if reason := host.wait_until_needed():
        _log.warning("starting the daemons of this drained host, because %s", reason)
        system.path(REASON).write_text(f"{reason}\n")
        host.undo_drain()
