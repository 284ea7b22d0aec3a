"""Decide what happens to each instance when its host is drained, and when that host is restored. Pure.

Every decision is entered in the inventory, so that the next one sees the memory that is left.
"""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field

from meshctl.contract.maintenance import Action, Move
from meshctl.services.instances import marks, mobility, placement
from meshctl.services.instances.capacity import shown
from meshctl.services.instances.inventory import Instance, Inventory


@dataclass(frozen=True, slots=True)
class Decision:
    """An instance, and the row of the table that says what happens to it."""

    instance: Instance
    move: Move


@dataclass
class Disks:
    """What copies between local pools need and may use, in bytes."""

    sizes: Mapping[int, int] = field(default_factory=dict)
    """The size of each instance on a local pool, by id."""
    room: dict[tuple[str, str], int] = field(default_factory=dict)
    """For each member and pool, what copies may still take there."""


@dataclass
class Planner:
    """Plans on one inventory, which it changes."""

    found: Inventory
    disks: Disks = field(default_factory=Disks)
    failed: Collection[tuple[int, str]] = ()
    """Pairs of an instance's id and a target to which it could not be moved."""

    def departure(self, member: str, *, permanent: bool = False) -> list[Decision]:
        """Plan the instances of a host that is drained. `permanent`: stopped ones on local pools are copied too."""
        leaving = [one for one in self.found.on(member) if not one.runs_an_osd]
        return [self._leave(one, permanent=permanent) for one in placement.in_order(leaving)]

    def homecoming(self, member: str) -> Iterator[Decision]:
        """Plan the instances that were taken from a host, by maintenance or by healing, and run elsewhere."""
        away = [one for one in self.found.instances if one.origin == member != one.member]
        for one in placement.in_order([one for one in away if self.found.members[one.member].serves]):
            if obstacle := self._keeps_away(one, member):
                yield self._decide(one, Action.STAY, obstacle)
            else:
                yield self._assign(one, member)

    def _leave(self, one: Instance, *, permanent: bool) -> Decision:
        stays = Action.STOP if one.should_run else Action.STAY
        if obstacle := mobility.bound_because(one, self.found) or mobility.backup_obstacle(one):
            return self._decide(one, stays, obstacle)
        if not (one.should_run or permanent or self.found.on_ceph(one.root_pool)):
            return self._decide(one, stays, f"it is stopped, and its disk is on the local pool {one.root_pool}")
        members = [name for name in placement.candidates(one, self.found) if (one.id, name) not in self.failed]
        roomy = [name for name in members if self._has_room(one, name)]
        if not roomy:
            return self._decide(one, stays, self._lacks_room(one) if members else "no other host may run it")
        fitting = [name for name in roomy if placement.fits(one, self.found, name)]
        if not fitting:
            source, missing = one.member, placement.overcommit(one, self.found, roomy)
            reason = f"it needs {shown(one.memory)} of memory, and the other hosts lack {shown(missing)} of that"
            return Decision(one, Move(source, str(one), Action.REFUSED, reason))
        live = [name for name in fitting if not self._restarts(one, name)]
        return self._assign(one, (live or fitting)[0])

    def _keeps_away(self, one: Instance, member: str) -> str:
        if obstacle := mobility.bound_because(one, self.found) or mobility.backup_obstacle(one):
            return obstacle
        if member not in placement.candidates(one, self.found):
            return f"{member} may not run it"
        if not placement.fits(one, self.found, member):
            return f"it needs {shown(one.memory)} of memory, which {member} does not have free"
        there = self.found.neighbours_to_avoid(one, member)
        if there and not self.found.neighbours_to_avoid(one, one.member):
            return f"{there[0]} runs on {member}, and the topology keeps them apart"
        return "" if self._has_room(one, member) else self._lacks_room(one)

    def _has_room(self, one: Instance, member: str) -> bool:
        local = not self.found.on_ceph(one.root_pool)
        return not local or self.disks.sizes.get(one.id, 0) < self.disks.room.get((member, one.root_pool), 0)

    def _lacks_room(self, one: Instance) -> str:
        size = shown(self.disks.sizes.get(one.id, 0))
        return f"a copy of its {size} on the pool {one.root_pool} would leave too little free space on the target"

    def _restarts(self, one: Instance, target: str) -> str:
        if reason := mobility.restarts_because(one, self.found):
            return reason
        if not placement.same_vendor(self.found, one.member, target):
            return f"{target} has a CPU of another vendor"
        return "" if one.running else "an earlier run has stopped it"

    def _assign(self, one: Instance, target: str) -> Decision:
        action, reason = self._how(one, target)
        size = self.disks.sizes.get(one.id)
        if size is not None:
            self.disks.room[target, one.root_pool] -= size
            self.disks.room[one.member, one.root_pool] = self.disks.room.get((one.member, one.root_pool), 0) + size
        neighbours = tuple(map(str, self.found.neighbours_to_avoid(one, target))) if one.should_run else ()
        move = Move(one.member, str(one), action, reason, target, size, neighbours)
        origin = one.origin or one.member
        one.config = {**one.config, marks.ORIGIN: "", marks.INCUS_ORIGIN: "" if origin == target else origin}
        one.member = target
        return Decision(one, move)

    def _how(self, one: Instance, target: str) -> tuple[Action, str]:
        restarts = self._restarts(one, target) if one.should_run else "it is stopped"
        if not restarts:
            return Action.LIVE, "it has migration.stateful"
        if not self.found.on_ceph(one.root_pool):
            return Action.COPY, f"its disk is on the local pool {one.root_pool}"
        return (Action.RESTART if one.should_run else Action.MOVE), restarts

    @staticmethod
    def _decide(one: Instance, action: Action, reason: str) -> Decision:
        return Decision(one, Move(one.member, str(one), action, reason))
