"""Another host was lost: fence it, then start its instances on those that are left.

Every look does the next step, as Ceph and Incus show it, so any agent continues where another one ended.
"""

import logging
from dataclasses import replace

from meshctl.services.instances import cephfs, marks, mobility, moving, placement
from meshctl.services.instances.inventory import Instance, Inventory
from meshctl.services.onhost import Daemons

from .facts import DAY, EVACUATED, NORMAL, Member, Record, Storage, blocklist
from .watch import Watch

SILENCE = 30
"""Seconds without a heartbeat and without a sign of life."""
CONFIRMED = 3
"""Seconds for which looks must agree."""
BOOTING = 180
"""The same for a host that this agent has never seen online: after a loss of power some boot more slowly."""
PAUSE = 30
"""Seconds before an instance that failed is tried again."""

_log = logging.getLogger(__name__)


class Takeover:
    """What an agent does for other hosts."""

    def __init__(self, daemons: Daemons, watch: Watch) -> None:
        self._daemons, self._watch = daemons, watch
        self.met: set[str] = set()
        """Members that were online at some look."""
        self._not_before: dict[int, float] = {}

    def step(self, member: Member, storage: Storage) -> bool:
        """Whether anything was done."""
        record = storage.record(member.name)
        lost = self._lost(member, storage) and (record.out or member.state == NORMAL)
        if not lost and not record.starting:
            return False
        found = moving.read_inventory(self._daemons)
        ran = [one for one in found.on(member.name) if mobility.heals(one, found)]
        if lost and ran and not self._is_out(member, storage):
            self._put_out(member, record, ran)
            return True
        for one in placement.in_order(found.instances):
            due = one.id in record.starting and self._watch.running() >= self._not_before.get(one.id, 0)
            if due and (one.member != member.name or (lost and self._is_out(member, storage))):
                self._revive(one, member, record, found)
                return True
        return False

    def _lost(self, member: Member, storage: Storage) -> bool:
        """Incus alone is no witness: instances run on while their daemon is stopped, or hangs."""
        silence = min(member.silence, self._watch.date() - storage.sign(member.name))
        stores = any(osd["up"] for osd in storage.osds(member.address))
        if member.online or stores or silence < self._watch.stretched(SILENCE):
            return False
        return self._watch.lasted(f"{member.name} lost", CONFIRMED if member.name in self.met else BOOTING)

    @staticmethod
    def _is_out(member: Member, storage: Storage) -> bool:
        return member.state == EVACUATED and storage.fenced(member.address)

    def _put_out(self, member: Member, record: Record, ran: list[Instance]) -> None:
        """The fence comes last: a host that finds it knows why, and that its Incus will start nothing."""
        _log.warning("%s was lost, and is fenced; taking over %s", member.name, ", ".join(map(str, ran)))
        now = self._watch.date()
        again = record.out and member.state == EVACUATED
        losses = record.losses if again else (*(then for then in record.losses if SILENCE < now - then < DAY), now)
        starting = tuple({*record.starting, *(one.id for one in ran)})
        self._daemons.ceph(Record(out=True, losses=losses, starting=starting).keeping(member.name))
        self._daemons.sql(f"UPDATE nodes SET state = {EVACUATED:d} WHERE id = {member.id:d}")  # noqa: S608  (numbers)
        self._ban_cephfs_clients(member)
        self._daemons.ceph(blocklist("add", member.address))

    def _ban_cephfs_clients(self, member: Member) -> None:
        for argv in cephfs.session_commands(self._daemons.ceph(cephfs.SERVERS)[0], member.address):
            try:
                for ban in cephfs.bans(self._daemons.run(*argv, seconds=cephfs.SECONDS), member.address):
                    self._daemons.ceph(ban)
            except (OSError, ValueError) as error:
                _log.warning("the CephFS clients of %s are not banned one by one: %s", member.name, error)

    def _revive(self, one: Instance, member: Member, record: Record, found: Inventory) -> None:
        """One that fails holds up no other."""
        try:
            if one.member == member.name:
                self._move(one, found)
            moving.start_or_mark(self._daemons, one)
        except OSError as error:
            _log.warning("%s of %s does not start elsewhere: %s", one, member.name, error)
            self._not_before[one.id] = self._watch.running() + PAUSE
            return
        _log.warning("%s of %s runs again", one, member.name)
        left = tuple(number for number in record.starting if number != one.id)
        delayed = self._watch.running() + one.number("boot.autostart.delay")
        self._not_before |= {number: max(delayed, self._not_before.get(number, 0)) for number in left}
        self._daemons.ceph(replace(record, starting=left).keeping(member.name))

    def _move(self, one: Instance, found: Inventory) -> None:
        """Move an instance to the best host that has the memory, and record where it belongs."""
        if reason := placement.not_healed_because(one, found):
            raise OSError(reason)
        target = next(name for name in placement.candidates(one, found) if placement.fits(one, found, name))
        for other in found.neighbours_to_avoid(one, target):
            _log.warning("%s has to share %s with %s, although the topology keeps them apart", one, target, other)
        self._daemons.sql(marks.note_origin(one.id, one.member))
        self._daemons.incus("POST", one.path(target=target), {"migration": True, "live": False}, moving.START)
