"""Fence a lost host, then start its instances on the remaining hosts.

Each check derives the next step from the state in Ceph and Incus, so any agent can continue an interrupted takeover.
"""

import logging
from dataclasses import replace

from meshctl.agent import database, fencing, rescue
from meshctl.agent.database import EVACUATED, NORMAL
from meshctl.agent.failover import verdict
from meshctl.agent.instances import mobility, moving, placement
from meshctl.agent.instances.inventory import Instance, Inventory
from meshctl.agent.system import System

from . import facts
from .facts import DAY, Member, Record, Storage
from .watch import Watch

SILENCE = 30
"""The number of seconds without an Incus heartbeat or an agent report after which a host can be declared failed."""
BUSY = 3
"""The factor by which that time grows for a host that answers pings, because its agent may merely be slow to report."""
CONFIRMED = 3
"""Seconds for which consecutive checks must agree that a host is lost, unless the route watch has confirmed it."""
BOOTING = 180
"""The number of seconds to wait before a host is declared failed if this agent has never seen it online.

The wait is long because some hosts boot more slowly than others after a power loss.
"""
PAUSE = 30
"""The number of seconds to wait before retrying an instance that failed to migrate or start."""

_log = logging.getLogger(__name__)


class Takeover:
    """The steps with which the agent takes over the instances of lost hosts."""

    def __init__(self, system: System, watch: Watch, delay: float) -> None:
        self._system, self._watch, self._silence = system, watch, max(SILENCE, delay)
        self.met: set[str] = set()
        """The members that this agent has seen online at least once."""
        self._not_before: dict[int, float] = {}

    def step(self, member: Member, storage: Storage) -> bool:
        """Take the next step in taking over a member's instances, and return whether anything was done."""
        record = storage.record(member.name)
        lost = self._lost(member, storage) and (record.out or member.state == NORMAL)
        if not lost and not record.starting:
            return False
        inventory = moving.read_inventory(self._system)
        ran = _instances_to_heal(member, storage, inventory)
        if lost and ran and not self._is_out(member, storage):
            self._fence(member, record, ran)
            return True
        for instance in placement.in_order(inventory.instances):
            due = instance.id in record.starting and self._system.monotonic() >= self._not_before.get(instance.id, 0)
            if due and (instance.member != member.name or (lost and self._is_out(member, storage))):
                self._revive(instance, member, record, inventory)
                return True
        return False

    def _lost(self, member: Member, storage: Storage) -> bool:
        """Return whether Incus, the OSD map and the agents' reports all show that a member has failed.

        A missing Incus heartbeat is not enough evidence, because instances keep running while the Incus daemon is
        stopped or hung.
        """
        silence = min(member.silence, self._system.date() - storage.last_alive(member.name))
        stores = any(osd["up"] for osd in storage.osds(member.address))
        limit = self._system.stretched(self._silence)
        if member.online or stores or silence < limit:
            return False
        met = member.name in self.met
        confirmed = self._watch.lasted(f"{member.name} lost", CONFIRMED if met else BOOTING)
        if met and verdict.names(self._system, member.name):
            return True
        patient = silence < BUSY * limit and not storage.record(member.name).out
        return confirmed and not (patient and self._system.reaches(member.address.strip("[]")))

    @staticmethod
    def _is_out(member: Member, storage: Storage) -> bool:
        return member.state == EVACUATED and storage.fenced(member.address)

    def _fence(self, member: Member, record: Record, ran: list[Instance]) -> None:
        """Record the member's failure in Ceph, mark the member as evacuated, and add it to Ceph's blocklist.

        The blocklist entry is added last. When the agent on the failed host later sees that entry, it can rely on the
        first two steps: the failure record exists, and the local Incus daemon will not start any instances.
        """
        _log.warning("%s was lost, and is fenced; taking over %s", member.name, ", ".join(map(str, ran)))
        now = self._system.date()
        again = record.out and member.state == EVACUATED
        losses = record.losses if again else (*(then for then in record.losses if SILENCE < now - then < DAY), now)
        starting = tuple({*record.starting, *(one.id for one in ran)})
        self._watch.require_fresh_state()
        self._system.ceph(Record(out=True, losses=losses, starting=starting).store_command(member.name))
        self._watch.require_fresh_state()
        self._system.sql(database.mark_evacuated(member.id))
        fencing.fence(self._system, member.address, lambda: self._confirm_loss(member.name))

    def _confirm_loss(self, name: str) -> None:
        """Raise OSError unless a member is still offline and evacuated by healing.

        Listing the CephFS clients can be slow, and a host that has returned to service does not look for a fence.
        """
        read_at = self._system.monotonic()
        member, record = facts.members(self._system).get(name), facts.storage(self._system).record(name)
        if not member or member.online or member.state != EVACUATED or not record.out:
            raise OSError(f"{name} has returned or was removed before it could be fenced")
        self._watch.require_fresh_state(read_at)

    def _revive(self, one: Instance, member: Member, record: Record, found: Inventory) -> None:
        """Move and start one instance. A failure is retried later, and does not delay other instances."""
        try:
            if one.member == member.name:
                self._move(one, member, found)
            moving.start_or_mark(self._system, one)
        except OSError as error:
            _log.warning("instance %s from %s failed to start on a different host: %s", one, member.name, error)
            self._not_before[one.id] = self._system.monotonic() + self._system.stretched(PAUSE)
            return
        _log.warning("instance %s from %s is running again", one, member.name)
        left = tuple(number for number in record.starting if number != one.id)
        delayed = self._system.monotonic() + one.number("boot.autostart.delay")
        self._not_before |= {number: max(delayed, self._not_before.get(number, 0)) for number in left}
        if not self._watch.stale():  # Otherwise, the next check finds the instance running and updates the record.
            self._system.ceph(replace(record, starting=left).store_command(member.name))

    def _move(self, one: Instance, member: Member, found: Inventory) -> None:
        """Move an instance to the best host with enough memory, and record its original host."""
        if reason := placement.not_healed_because(one, found):
            raise OSError(reason)
        if one.is_vm:
            fencing.require_closed(self._system, one, member.address)
        target = rescue.best_hosts(one, found)[0]
        for other in found.neighbours_to_avoid(one, target):
            _log.warning("%s must run on %s together with %s, despite incus.keep_apart", one, target, other)
        self._system.sql(database.note_origin(one.id, one.member))
        self._watch.require_fresh_state()
        rescue.take_over(self._system, one, target)


def _instances_to_heal(member: Member, storage: Storage, found: Inventory) -> list[Instance]:
    """Return the member's instances that can restart elsewhere, including those that healing has yet to start."""
    starting = {number for name in found.members for number in storage.record(name).starting}
    return [
        one
        for one in found.on(member.name)
        if mobility.heals(replace(one, running=one.running or one.id in starting), found)
    ]
