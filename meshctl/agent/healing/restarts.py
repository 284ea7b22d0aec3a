"""Place the instances of lost hosts, and move and start them concurrently. The hosts must be fenced first."""

import logging
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from meshctl.agent import database, fencing, rescue
from meshctl.agent.instances import moving, placement
from meshctl.agent.instances.inventory import Instance, Inventory
from meshctl.agent.instances.starts import Starts
from meshctl.agent.system import System

from .facts import Member
from .lease import Lease
from .watch import Watch

PAUSE = 30
"""The number of seconds to wait before retrying an instance that failed to migrate or start."""

_log = logging.getLogger(__name__)


@dataclass(frozen=True)
class Orphan:
    """An instance that has yet to start after the loss of the member `source`."""

    instance: Instance
    source: Member


class Restarts:
    """The attempts to restart instances. A failure is retried later, and does not delay other instances."""

    def __init__(self, system: System, watch: Watch, lease: Lease) -> None:
        self._system, self._watch, self._lease = system, watch, lease
        self.starts = Starts(system)
        self._not_before: dict[int, float] = {}
        self._unplaced: dict[int, str] = {}
        self._planned: dict[int, str] = {}

    def collect_started(self) -> set[int]:
        """Return the IDs of the instances that have started since the previous call."""
        ended = {one.id: error for one, error in self.starts.ended()}
        self._planned = {number: member for number, member in self._planned.items() if number not in ended}
        for number in (number for number, error in ended.items() if error):
            self._not_before[number] = self._system.monotonic() + self._system.stretched(PAUSE)
        return {number for number, error in ended.items() if not error}

    def begin_due(self, orphans: Collection[Orphan], found: Inventory) -> None:
        """Begin the attempts whose turn has come. `found` is changed to show where the instances will run."""
        now, starting, read_at = self._system.monotonic(), self.starts.hosts, self._watch.began
        due = {
            one.instance.id: replace(one, instance=replace(one.instance))
            for one in orphans
            if one.instance.id not in starting and now >= self._not_before.get(one.instance.id, 0)
        }
        sources = {one.instance.id: one.source.name for one in orphans}
        located = {one.id: replace(one) for one in found.instances}
        for one in found.instances:
            one.member = starting.get(one.id, one.member)
            if sources.get(one.id, one.member) != one.member:
                one.observation = None  # The instance has moved, and needs its memory although it has no processes yet.

        def restart(placed: Instance) -> None:
            companions = [located[other.id] for other in found.with_companions(placed)[1:]]
            self._restart(due[placed.id], placed, companions, found, read_at)

        self.starts.begin_due(self._placed(due, found), restart)

    def _placed(self, due: Mapping[int, Orphan], found: Inventory) -> Iterator[Instance]:
        """Assign each instance to the best host with enough memory, and yield those that have a host.

        Instances that share volumes take turns, because the first one moves them all.
        """
        busy = set(self.starts.hosts)
        for one in placement.in_order([one for one in found.instances if one.id in due]):
            if any(other.id in busy for other in found.with_companions(one)):
                continue
            if one.member == due[one.id].source.name:
                if reason := placement.not_healed_because(one, found):
                    if self._unplaced.get(one.id) != reason:
                        _log_failure(due[one.id], reason)
                    self._unplaced[one.id] = reason
                    continue
                self._planned[one.id] = self._host_for(one, found)
                for other in placement.left_behind(one, found):
                    other.member = self._planned[one.id]
            busy.add(one.id)
            self._unplaced.pop(one.id, None)
            yield one

    def _host_for(self, one: Instance, found: Inventory) -> str:
        """Return the best host with enough memory. An instance that waits for its turn keeps the host that it got.

        Other projects start meanwhile in the memory that this choice has left, and a new choice might no longer fit.
        """

        def rank(name: str) -> tuple[bool, bool, bool]:
            return self._system.host_reserved(name), not found.members[name].ready, name != self._planned.get(one.id)

        return min(placement.healing_hosts(one, found), key=rank)

    def _restart(
        self, orphan: Orphan, placed: Instance, companions: Sequence[Instance], found: Inventory, read_at: float
    ) -> None:
        """Move and start an instance. Incus starts it only after its `companions`, which share its volumes, moved."""
        try:
            if placed.member != orphan.instance.member:
                for other in (other for other in companions if other.member == orphan.source.name):
                    self._move(Orphan(other, orphan.source), placed.member, found, read_at)
                self._move(orphan, placed.member, found, read_at)
            self._require_lease()
            moving.start_or_mark(self._system, placed)
        except OSError as error:
            _log_failure(orphan, str(error))
            raise
        _log.warning("instance %s from %s is running again", placed, orphan.source.name)

    def _move(self, orphan: Orphan, target: str, found: Inventory, read_at: float) -> None:
        """Move an instance, and record its original host."""
        one = orphan.instance
        if one.is_vm:
            fencing.require_closed(self._system, one, orphan.source.address)
        for other in found.neighbours_to_avoid(one, target):
            _log.warning("%s must run on %s together with %s, despite incus.keep_apart", one, target, other)
        self._system.sql(database.note_origin(one.id, one.member))
        self._watch.require_fresh_state(read_at)
        rescue.take_over(self._system, one, target)

    def _require_lease(self) -> None:
        if not self._lease.held:
            raise OSError("this agent was held up, and another one may have continued meanwhile")


def _log_failure(orphan: Orphan, reason: str) -> None:
    one, source = orphan.instance, orphan.source.name
    _log.warning("instance %s from %s failed to start on a different host: %s", one, source, reason)
