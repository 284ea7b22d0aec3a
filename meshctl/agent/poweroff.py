"""Shut down this host's instances while storage and network still work, then wait for other hosts to do the same.

systemd runs this program before it stops Incus, OVN, Ceph and FRR. Hosts that shut down at about the same time
coordinate through a key in the Incus database.
"""

import logging
from collections.abc import Callable, Collection, Sequence
from concurrent.futures import ThreadPoolExecutor, wait
from dataclasses import dataclass
from functools import partial
from typing import TypeVar

from meshctl.agent import cephfs, database
from meshctl.agent.instances import moving, stop_order
from meshctl.agent.instances.inventory import Instance, Inventory
from meshctl.agent.system import System

T = TypeVar("T")

KEY = "user.meshctl.shutdown"
"""The member configuration key that holds the shutdown state (STOPPING or DONE) and a timestamp."""
STOPPING, DONE = "stopping", "done"

FRESH = 45
"""The number of seconds for which the shutdown state that a member has published is valid.

The state is not needed for longer, because Incus lists a powered-off member as offline by then.
"""
SIMULTANEOUS = 5
"""The number of seconds that the first host waits to see whether other hosts are shutting down too.

The host waits only for hosts that run instances on Ceph.
"""
GRACE = 60
"""The number of seconds that a host delays its shutdown if Ceph would become unavailable without this host.

The delay gives the other hosts time to begin shutting down their instances.
"""
ELECTION = 20
"""The number of seconds to wait for the Incus database to elect a new leader, as it does when a host leaves."""
INCUS_STOPS = 5
"""The timeout in seconds for stopping Incus in a cluster shutdown. Without a quorum, Incus would wait for minutes."""
AT_ONCE = 32

_log = logging.getLogger(__name__)


@dataclass(frozen=True)
class Others:
    """The other cluster members, grouped by their shutdown state."""

    stopping: Collection[str]
    """The members that are shutting down their instances."""
    gone: Collection[str]
    """The members that are offline or have finished shutting down their instances."""
    staying: Collection[str]
    using_ceph: Collection[str]
    """The members that are not shutting down and that run instances on Ceph."""

    def awaited(self, waited: float) -> Collection[str]:
        """Return the members that this host must still wait for.

        `waited` is the number of seconds since this host began to shut down.
        """
        needed = self.gone or len(self.staying) == 1
        return self.stopping or (self.using_ceph if waited < (GRACE if needed else SIMULTANEOUS) else ())


def read_other_members(system: System, name: str) -> Others:
    """Read the shutdown state of the other members. All timestamps come from the database leader's clock."""
    inventory, states = moving.read_inventory(system), {}
    for member, value, now in system.sql(database.member_keys(KEY))[0]:
        state, _, since = value.partition(" ")
        if int(now) - int(since) < system.stretched(FRESH):
            states[member] = state
    members = [one for one in inventory.members.values() if one.name != name]
    stopping = [one.name for one in members if states.get(one.name) == STOPPING]
    staying = [one.name for one in members if one.online and one.name not in states]
    gone = [one.name for one in members if one.name not in {*stopping, *staying}]
    return Others(stopping, gone, staying, [one for one in staying if _uses_ceph(inventory, one)])


def _uses_ceph(inventory: Inventory, member: str) -> bool:
    devices = (device for one in inventory.on(member) if one.running for device in one.devices.values())
    return any(inventory.on_ceph(device.settings.get("pool", "")) for device in devices)


class Shutdown:
    """The shutdown procedure of one member. The methods raise OSError if the Incus database cannot elect a leader."""

    def __init__(self, system: System, name: str) -> None:
        self._system, self._name = system, name
        self._began = system.monotonic()

    def stop_instances(self) -> bool:
        """Shut down the instances, and mark them so that Incus starts them at boot. Return whether all are stopped."""
        self._announce(STOPPING)
        running = [
            one
            for one in self._system.retry(partial(moving.read_inventory, self._system), ELECTION).on(self._name)
            if one.running
        ]
        guests = [one for one in running if not one.runs_an_osd]
        stopped = self._run_announced([partial(self._stop_sequence, one) for one in stop_order.sequences(guests)])
        self._system.retry(partial(self._system.sql, *database.hand_over(self._name)), ELECTION)
        return all(stopped) and len(guests) == len(running)

    def close_cephfs(self) -> None:
        """Flush and unmount CephFS while the other hosts keep Ceph running."""
        self._run_announced([partial(cephfs.close, self._system)])

    def await_others(self) -> Others:
        """Delay the shutdown while other hosts still need the Ceph, OVN and Incus daemons on this host."""
        logged: Collection[str] = ()
        while True:
            self._announce(DONE)
            seen = self._system.retry(partial(read_other_members, self._system, self._name), ELECTION)
            awaited = seen.awaited((self._system.monotonic() - self._began) / self._system.stretched(1))
            if not awaited:
                return seen
            if awaited != logged:
                _log.warning("waiting for the instances on %s to shut down", ", ".join(logged := awaited))
            self._system.sleep(0.5)

    def _stop_sequence(self, batches: Sequence[Sequence[Instance]]) -> bool:
        """Stop one batch after another, and return whether all instances are stopped."""
        stopped: list[bool] = []
        with ThreadPoolExecutor(AT_ONCE) as pool:
            for batch in batches:
                stopped += pool.map(self._stop, batch)
                self._announce(STOPPING)  # Without the database, this raises and the other batches are left to Incus.
        return all(stopped)

    def _run_announced(self, actions: Sequence[Callable[[], T]]) -> list[T]:
        """Run the actions at the same time, and keep telling the other hosts that this one needs Ceph."""
        with ThreadPoolExecutor(AT_ONCE) as pool:
            jobs = [pool.submit(action) for action in actions]
            while wait(jobs, timeout=5).not_done:
                self._announce(STOPPING)
        self._announce(STOPPING)
        return [job.result() for job in jobs]

    def _stop(self, instance: Instance) -> bool:
        request = partial(moving.stop, self._system, instance, stop_order.action(instance), host_powers_off=True)
        try:
            stop = self._system.retry(request, ELECTION)
        except OSError as error:
            _log.warning("could not stop %s, so Incus must stop it: %s", instance, error)
            return False
        if stop.state_error:
            _log.warning("could not save the state of %s, so it was asked to shut down: %s", instance, stop.state_error)
        _log.warning("%s %s", instance, "did not shut down in time and was killed" if stop.killed else "is stopped")
        return True

    def _announce(self, state: str) -> None:
        statement = database.set_member_key(self._name, KEY, state, dated=True)
        self._system.retry(partial(self._system.sql, statement), ELECTION)


def stop_incus(system: System) -> None:
    """Stop Incus, and kill it if it does not exit within a few seconds.

    This is safe because no instance is running and the database recovers as it does after a power failure.
    """
    try:
        system.run("incus", "admin", "shutdown", "--force", seconds=INCUS_STOPS)
    except OSError as error:
        _log.warning("killing Incus, which did not stop after the other members shut down: %s", error)
        system.kill_incus()


def shut_down(system: System, name: str) -> None:
    """Stop this host's instances, wait for the other hosts, and stop Incus if the whole cluster is shutting down."""
    shutdown, stopped = Shutdown(system, name), False
    try:
        stopped = shutdown.stop_instances()
        shutdown.close_cephfs()
        last = not shutdown.await_others().staying
    except OSError as error:
        _log.warning("the Incus database does not respond: %s", error)
        cephfs.close(system)
        last = True
    if stopped and last:
        cephfs.abort(system)
        stop_incus(system)


def main(system: System, name: str) -> None:
    """Shut down the instances if the system is shutting down and Incus is running.

    Nothing happens if `meshctl-shutdown.service` is stopped while the system keeps running. Nothing happens on a
    drained host either, because Incus is already stopped there.
    """
    state = partial(system.run, "systemctl", check=False)
    if state("is-system-running").strip() == "stopping" and state("is-active", "incus.service").strip() == "active":
        shut_down(system, name)
