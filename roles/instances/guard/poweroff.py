# ruff: noqa: S608  (values enter the statements in hexadecimal)
"""Shut down this host's instances while all layers still serve, then wait for the guests of the other hosts.

systemd runs this before it stops Incus, OVN, Ceph and FRR. Hosts that go down at about the same time learn of each
other from a key in Incus' database. Arguments: the member's name and `timeouts.slow`.
"""

import logging
import subprocess
import sys
import time
from collections.abc import Callable, Collection, Sequence
from concurrent.futures import ThreadPoolExecutor, wait
from dataclasses import dataclass
from functools import partial
from typing import TypeVar

from meshctl.services.instances import marks, moving, stop_order
from meshctl.services.instances.inventory import Instance, Inventory
from meshctl.services.instances.marks import literal
from meshctl.services.onhost import Daemons

T = TypeVar("T")

KEY = "user.meshctl.shutdown"
"""The key of a member's configuration that holds STOPPING or DONE, and the time at which the member wrote that."""
STOPPING, DONE = "stopping", "done"

FRESH = 45
"""Seconds for which the key counts. By then Incus lists a member that has gone down as offline."""
SIMULTANEOUS = 5
"""Seconds that the first host waits for others to begin, if they have instances on Ceph."""
GRACE = 60
"""The same for a host that is not the first, because Ceph would stop serving without it."""
ELECTION = 20
"""Seconds for which the database may be without a leader."""
INCUS_STOPS = 5
"""Seconds that Incus gets to stop when the whole cluster goes down. Without a majority it would wait for minutes."""
AT_ONCE = 32

_NOW = "strftime('%s', 'now')"
_ANNOUNCED = f"""SELECT name, value, {_NOW} FROM nodes JOIN nodes_config ON node_id = nodes.id WHERE key = '{KEY}'"""

_log = logging.getLogger(__name__)


@dataclass(frozen=True)
class Others:
    """The other members, by what they are doing."""

    stopping: Collection[str]
    """They are shutting down their instances."""
    gone: Collection[str]
    """They are offline, or have shut down their instances."""
    staying: Collection[str]
    using_ceph: Collection[str]
    """Those of `staying` that run instances on Ceph."""

    def awaited(self, waited: float) -> Collection[str]:
        """Return the members that this host has to wait for, so many seconds after its shutdown began."""
        needed = self.gone or len(self.staying) == 1
        return self.stopping or (self.using_ceph if waited < (GRACE if needed else SIMULTANEOUS) else ())


def others(daemons: Daemons, name: str) -> Others:
    """Read what the other members are doing. All times come from the clock of the database's leader."""
    found, states = moving.read_inventory(daemons), {}
    for member, value, now in daemons.sql(_ANNOUNCED)[0]:
        state, _, since = value.partition(" ")
        if int(now) - int(since) < daemons.stretched(FRESH):
            states[member] = state
    members = [one for one in found.members.values() if one.name != name]
    stopping = [one.name for one in members if states.get(one.name) == STOPPING]
    staying = [one.name for one in members if one.online and one.name not in states]
    gone = [one.name for one in members if one.name not in {*stopping, *staying}]
    return Others(stopping, gone, staying, [one for one in staying if _uses_ceph(found, one)])


def _uses_ceph(found: Inventory, member: str) -> bool:
    devices = (device for one in found.on(member) if one.running for device in one.devices.values())
    return any(found.on_ceph(device.settings.get("pool", "")) for device in devices)


class Shutdown:
    """The shutdown of the member `name`. Its methods raise OSError when the database stays without a leader."""

    def __init__(self, daemons: Daemons, name: str) -> None:
        self._daemons, self._name = daemons, name
        self._began = time.monotonic()

    def stop_instances(self) -> bool:
        """Shut down the instances, and mark them so that Incus starts them at boot. Return whether all are stopped."""
        self._announce(STOPPING)
        running = [
            one for one in self._patiently(partial(moving.read_inventory, self._daemons)).on(self._name) if one.running
        ]
        guests = [one for one in running if not one.runs_an_osd]
        stopped = [result for batch in stop_order.batches(guests) for result in self._stop_all(batch)]
        self._patiently(partial(self._daemons.sql, *marks.hand_over(self._name)))
        return all(stopped) and len(guests) == len(running)

    def await_others(self) -> Others:
        """Keep this host's part of Ceph, OVN and Incus' database running while other hosts need it."""
        logged: Collection[str] = ()
        while True:
            self._announce(DONE)
            seen = self._patiently(partial(others, self._daemons, self._name))
            awaited = seen.awaited((time.monotonic() - self._began) / self._daemons.stretched(1))
            if not awaited:
                return seen
            if awaited != logged:
                _log.warning("waiting for the instances of %s", ", ".join(logged := awaited))
            time.sleep(0.5)

    def _stop_all(self, batch: Sequence[Instance]) -> list[bool]:
        with ThreadPoolExecutor(AT_ONCE) as pool:
            jobs = [pool.submit(self._stop, one) for one in batch]
            while wait(jobs, timeout=5).not_done:
                self._announce(STOPPING)
        self._announce(STOPPING)
        return [job.result() for job in jobs]

    def _stop(self, one: Instance) -> bool:
        try:
            killed = self._patiently(partial(moving.stop, self._daemons, one, stop_order.action(one)))
        except OSError as error:
            _log.warning("%s is left to Incus: %s", one, error)
            return False
        _log.warning("%s %s", one, "did not shut down in time and was killed" if killed else "is stopped")
        return True

    def _announce(self, state: str) -> None:
        values = f"SELECT id, '{KEY}', '{state} ' || {_NOW} FROM nodes WHERE name = {literal(self._name)}"
        self._patiently(
            partial(self._daemons.sql, f"INSERT OR REPLACE INTO nodes_config (node_id, key, value) {values}")
        )

    def _patiently(self, action: Callable[[], T]) -> T:
        """Repeat an idempotent action while the database elects a leader, as it does when another host leaves."""
        deadline = time.monotonic() + self._daemons.stretched(ELECTION)
        while True:
            try:
                return action()
            except OSError:
                if time.monotonic() > deadline:
                    raise
            time.sleep(0.5)


def stop_incus(daemons: Daemons) -> None:
    """Stop Incus within seconds. No instance runs, and its database survives that as it does a loss of power."""
    try:
        daemons.run("incus", "admin", "shutdown", "--force", seconds=INCUS_STOPS)
    except OSError as error:
        _log.warning("Incus is killed, because the other members have left: %s", error)
        subprocess.run(["systemctl", "kill", "--kill-who=main", "--signal=KILL", "incus.service"], check=False)


def shut_down(daemons: Daemons, name: str) -> None:
    """Do all that has to happen before systemd stops the layers."""
    shutdown, stopped = Shutdown(daemons, name), False
    try:
        stopped = shutdown.stop_instances()
        last = not shutdown.await_others().staying
    except OSError as error:
        _log.warning("Incus' database does not answer: %s", error)
        last = True
    if stopped and last:
        stop_incus(daemons)


def _systemd_says(*arguments: str) -> str:
    return subprocess.run(["systemctl", *arguments], capture_output=True, text=True, check=False).stdout.strip()


def main() -> None:
    """Do nothing when only the unit is stopped, or when the host was drained."""
    logging.basicConfig(format="%(message)s")
    name, slow = sys.argv[1:]
    if _systemd_says("is-system-running") == "stopping" and _systemd_says("is-active", "incus.service") == "active":
        shut_down(Daemons(float(slow)), name)


if __name__ == "__main__":
    main()
