"""Fence a lost host, then start its instances on the remaining hosts.

Each check derives the next step from the state in Ceph and Incus, so any agent can continue an interrupted takeover.
"""

import logging
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace

from meshctl.agent import database, fencing, verdict
from meshctl.agent.database import EVACUATED, NORMAL
from meshctl.agent.instances import mobility, moving
from meshctl.agent.instances.inventory import Instance, Inventory
from meshctl.agent.system import System
from meshctl.agent.verdict import SILENCE

from . import facts
from .facts import DAY, HealingRecord, Member, Storage
from .lease import Lease
from .restarts import Orphan, Restarts
from .states import Phase
from .watch import Watch

BUSY = 3
"""The factor by which that time grows for a host that answers pings in the mesh or in the LAN.

Its agent may merely be slow to report, or its mesh NICs may be resetting.
"""
CONFIRMED = 3
"""Seconds for which consecutive checks must agree that a host is lost, unless the route watch has confirmed it."""
BOOTING = 180
"""The number of seconds to wait before a host is declared failed if this agent has never seen it online.

The wait is long because some hosts boot more slowly than others after a power loss.
"""

_log = logging.getLogger(__name__)


class Takeover:
    """The steps with which the agent takes over the instances of lost hosts."""

    def __init__(self, system: System, watch: Watch, lease: Lease, delay: float, lan: Mapping[str, str]) -> None:
        self._system, self._watch, self._lease, self._silence = system, watch, lease, max(SILENCE, delay)
        self._lan = lan
        self.met: set[str] = set()
        """The members that this agent has seen online at least once."""
        self.restarts = Restarts(system, watch, lease)

    def step(self, absent: Sequence[Member], serving: Sequence[str], storage: Storage, started: set[int]) -> bool:
        """Take the next step for the members that are out of service, and return whether to check again at once.

        `started` has the IDs of the instances that this agent has started since its previous check.
        """
        phases = {member: self._phase(member, storage) for member in absent}
        if all(phase is Phase.ABSENT and not storage.record(one.name).starting for one, phase in phases.items()):
            self.release_lease()
            return False
        found = moving.read_inventory(self._system)
        untaken = {one: _instances_to_take_over(one, phases[one], storage, found) for one in absent}
        lost = [one for one in absent if untaken[one]]
        orphans = list(self._orphans(phases, storage, found))
        if not lost and not orphans:
            self.release_lease()
            return False
        held, claimed = self._lease.held, self._lease.claim(serving)
        if not (held and claimed):
            return claimed  # A new holder reads the state again, because the previous one may have changed it.
        self._record_starts(absent, storage, started)
        if lost:
            self._fence(lost[0], storage.record(lost[0].name), untaken[lost[0]])
            return True
        self.restarts.begin_due([one for one in orphans if one.instance.id not in started], found)
        return False

    def release_lease(self) -> None:
        """Give up the lease unless an instance is still starting."""
        if not self.restarts.starts.hosts:
            self._lease.release()

    def _phase(self, member: Member, storage: Storage) -> Phase:
        if not (self._lost(member, storage) and (storage.record(member.name).out or member.state == NORMAL)):
            return Phase.ABSENT
        return Phase.OUT if self._is_out(member, storage) else Phase.LOST

    def _orphans(self, phases: Mapping[Member, Phase], storage: Storage, found: Inventory) -> Iterator[Orphan]:
        """Yield the instances that have yet to start, if they are on a fenced member or on one in service."""
        for member, phase in phases.items():
            starting = storage.record(member.name).starting
            for one in (one for one in found.instances if one.id in starting):
                free = phase is Phase.OUT if one.member == member.name else found.members[one.member].serves
                if free and not self._system.reserved(one.project, one.name):
                    yield Orphan(one, member)

    def _record_starts(self, members: Sequence[Member], storage: Storage, started: Collection[int]) -> None:
        """Delete instances from the members' records. If that fails, a later attempt finds them running."""
        for member in members:
            record = storage.record(member.name)
            if (left := tuple(number for number in record.starting if number not in started)) != record.starting:
                self._watch.require_fresh_state()
                self._system.ceph(replace(record, starting=left).store_command(member.name))

    def _lost(self, member: Member, storage: Storage) -> bool:
        """Return whether Incus, the OSD map and the agents' reports all show that a member has failed.

        A missing Incus heartbeat is not enough evidence, because instances keep running while the Incus daemon is
        stopped or hung.
        """
        silence = min(member.silence, self._system.date() - storage.last_alive(member.name))
        stores = any(osd["up"] for osd in storage.osds(member))
        limit = self._system.stretched(self._silence)
        if member.online or stores or silence < limit:
            return False
        met = member.name in self.met or self._is_out(member, storage)
        confirmed = self._watch.lasted(f"{member.name} lost", CONFIRMED if met else BOOTING)
        if met and self._watch.latched(f"{member.name} declared", now=verdict.names(self._system, member.name)):
            return True
        patient = silence < BUSY * limit and not storage.record(member.name).out
        return confirmed and not (patient and self._answers_pings(member))

    def _answers_pings(self, member: Member) -> bool:
        addresses = [member.address.strip("[]")]
        if member.name in self._lan:
            addresses.append(self._lan[member.name])
        return self._system.reaches_any(*addresses)

    @staticmethod
    def _is_out(member: Member, storage: Storage) -> bool:
        return member.state == EVACUATED and storage.fenced(member.address)

    def _fence(self, member: Member, record: HealingRecord, ran: list[Instance]) -> None:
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
        self._system.ceph(HealingRecord(out=True, losses=losses, starting=starting).store_command(member.name))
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


def _instances_to_take_over(member: Member, phase: Phase, storage: Storage, found: Inventory) -> list[Instance]:
    """Return the instances for which a takeover of the member must begin.

    A member that is already fenced can gain instances. The source of a live migration records the target as the new
    host when the migration ends, which may be long after the target was lost.
    """
    if phase is Phase.ABSENT:
        return []
    taken_over = storage.record(member.name).starting if phase is Phase.OUT else ()
    return [one for one in _instances_to_heal(member, storage, found) if one.id not in taken_over]


def _instances_to_heal(member: Member, storage: Storage, found: Inventory) -> list[Instance]:
    """Return the member's instances that can restart elsewhere, including those that healing has yet to start."""
    starting = {number for name in found.members for number in storage.record(name).starting}
    return [
        one
        for one in found.on(member.name)
        if mobility.heals(replace(one, running=one.running or one.id in starting), found)
    ]
