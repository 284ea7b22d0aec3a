"""Start the instances of this host again after a crash.

An instance has crashed if Incus announces a shutdown that nobody requested, and `exits.py` finds a cause. Incus
announces no such shutdown during a migration. Neither does it for the instances that `release.py` kills, because Incus
or the container's monitor is killed with them.
"""

import logging
from concurrent.futures import Executor, Future, ThreadPoolExecutor
from dataclasses import replace
from queue import SimpleQueue

from meshctl.agent import database
from meshctl.agent.instances import crashes, marks, moving, permission
from meshctl.agent.instances.crashes import CLOSED, GIVEN_UP, WAITING, CrashRecord
from meshctl.agent.instances.inventory import Instance, Member
from meshctl.agent.system import System

from .events import Stop
from .exits import Exits, listening

EVERY = 1
RECORDS = 10
"""The seconds between two checks of the records, while no instance stops or starts."""
SETTLE = 2
"""The seconds that Incus gets to log a stop, and to record that it will start the instance again by itself."""
_MOST_STARTS = 64

_log = logging.getLogger(__name__)


class Restarts:
    """The restarts on the member `name`. Unless they are `enabled`, crashes are only recorded."""

    def __init__(self, system: System, name: str, exits: Exits, starter: Executor, *, enabled: bool) -> None:
        self._system, self._name, self._exits, self._starter, self._enabled = system, name, exits, starter, enabled
        self._stops: dict[tuple[str, str], Stop] = {}
        self._starts: dict[int, Future[str]] = {}
        self._next_check = 0.0

    def note_stop(self, stop: Stop) -> None:
        """Remember the latest stop of an instance on this member until it has been examined."""
        if stop.location == self._name:
            self._stops[stop.project, stop.name] = stop

    def check(self) -> None:
        """Take the next step for each instance. After an OSError, the next call repeats the step."""
        self._exits.read_pipe()
        now = self._system.monotonic()
        settled = any(map(self._has_settled, self._stops.values()))
        if settled or any(start.done() for start in self._starts.values()):
            self._check_instances()
        elif now >= self._next_check:
            self._next_check = now + RECORDS
            if self._system.sql(database.crash_records(self._name))[0]:
                self._check_instances()

    def _has_settled(self, stop: Stop) -> bool:
        return self._system.monotonic() - stop.at >= self._system.stretched(SETTLE)

    def _check_instances(self) -> None:
        finished = {number for number, start in self._starts.items() if start.done()}
        settled = {key for key, stop in self._stops.items() if self._has_settled(stop)}
        # The starts are read first. An instance that is started between the queries then counts as running.
        last_starts, found = dict(self._system.sql(database.LAST_STARTS)[0]), moving.read_inventory(self._system)
        here = {(one.project, one.name): one for one in found.on(self._name) if one.id in last_starts}
        self._stops = {key: stop for key, stop in self._stops.items() if key in here}
        self._starts = {one.id: self._starts[one.id] for one in here.values() if one.id in self._starts}
        for key, one in here.items():
            if one.id in finished:
                self._finish_start(one, last_starts[one.id])
            if key in settled and one.id not in self._starts:
                self._examine_stop(one, last_starts[one.id])
            if marks.CRASHES in one.config and one.id not in self._starts and key not in self._stops:
                self._follow_record(one, last_starts[one.id], found.members[self._name])

    def _examine_stop(self, instance: Instance, last_start: int) -> None:
        """Record a stop if it was a crash. `_finish_start` may already have counted it as a failed start."""
        cause, record = self._crash_cause(instance, last_start), crashes.record_of(instance)
        if record and record.state != CLOSED and record.last_start == last_start:
            self._store(instance, record if cause else replace(record, state=CLOSED))
        elif cause:
            self._record_crash(instance, last_start, f"crashed: {cause}")
        del self._stops[instance.project, instance.name]

    def _crash_cause(self, instance: Instance, last_start: int) -> str:
        """Return how an instance has crashed, or "" if its stop was deliberate or it has run since.

        When Incus itself shuts down or evacuates the host, it names no requestor, but records the instance as running.
        """
        stop = self._stops[instance.project, instance.name]
        started_since = self._system.date() - last_start < self._system.monotonic() - stop.at
        if stop.requested or started_since or instance.should_run:
            return ""
        return self._exits.crash_cause(instance, last_start)

    def _record_crash(self, instance: Instance, last_start: int, event: str) -> None:
        now = int(self._system.date())
        record = crashes.record_after_crash(instance, last_start, now, restart=self._covers(instance))
        self._store(instance, record)
        _log.warning("instance %s %s", instance, event)
        if record.state == GIVEN_UP:
            _log.warning("instance %s stays stopped after %d restarts", instance, len(crashes.DELAYS))

    def _covers(self, instance: Instance) -> bool:
        """Return whether to restart an instance. `boot.autorestart` either forbids that, or leaves it to Incus."""
        return self._enabled and not instance.ephemeral and not instance.config.get("boot.autorestart")

    def _follow_record(self, instance: Instance, last_start: int, member: Member) -> None:
        """Delete or close an outdated record, or start the instance if that is due."""
        record, now = crashes.record_of(instance), self._system.date()
        if record is None or (record.state == CLOSED and now - record.times[-1] >= crashes.WINDOW):
            self._store(instance, None)
        elif record.state != CLOSED and (record.last_start != last_start or not self._covers(instance)):
            self._store(instance, replace(record, state=CLOSED) if record.state == WAITING else None)
        elif record.state == WAITING and now >= record.restart_time and member.serves:
            self._start_if_permitted(instance)

    def _start_if_permitted(self, instance: Instance) -> None:
        if permission.may_start(self._system, instance):
            self._starts[instance.id] = self._starter.submit(self._start, instance)

    def _start(self, instance: Instance) -> str:
        """Start an instance, and return the error or "". Each start has a thread, so that it delays no other."""
        try:
            self._system.incus("PUT", instance.path("/state"), {"action": "start"}, moving.START)
        except OSError as error:
            return moving.brief(str(error))
        self._system.sleep(self._system.stretched(SETTLE))
        return ""

    def _finish_start(self, instance: Instance, last_start: int) -> None:
        """Record the result of a start. Incus reports neither an error nor a stop if the guest ends during it."""
        error, record = self._starts[instance.id].result(), crashes.record_of(instance)
        has_run = (instance.project, instance.name) in self._stops or instance.running
        if record and has_run:
            self._store(instance, replace(record, state=CLOSED))
            if not error:
                _log.warning("instance %s was restarted after its crash", instance)
        elif record:
            self._record_crash(instance, last_start, f"failed to restart: {error or 'it stopped at once'}")
        del self._starts[instance.id]

    def _store(self, instance: Instance, record: CrashRecord | None) -> None:
        if record:
            self._system.sql(database.set_key(instance.id, marks.CRASHES, str(record)))
            instance.config[marks.CRASHES] = str(record)
        else:
            self._system.sql(database.unset_keys(instance.id, marks.CRASHES))


def watch(system: System, name: str, stops: SimpleQueue[Stop], *, enabled: bool) -> None:
    """Restart crashed instances until the service is stopped, and log each new error once."""
    with listening(system) as exits:
        restarts, last = Restarts(system, name, exits, ThreadPoolExecutor(_MOST_STARTS), enabled=enabled), ""
        while True:
            while not stops.empty():
                restarts.note_stop(stops.get())
            try:
                restarts.check()
            except OSError as error:
                if str(error) != last:
                    _log.warning("crashed instances cannot be checked: %s", last := str(error))
            system.sleep(EVERY)
