"""Decide what happens to each instance when its host is drained or restored.

This module does not access any host. Each decision updates the inventory, so that the next decision takes the remaining
memory into account.
"""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field
from functools import cached_property

from meshctl.agent.instances import marks, mobility, placement, processors
from meshctl.agent.instances.conflicts import Conflict, address_conflicts
from meshctl.agent.instances.inventory import Instance, Inventory
from meshctl.agent.sizes import format_size
from meshctl.contract.maintenance import Action, Move


@dataclass(frozen=True, slots=True)
class Decision:
    """An instance together with the action that is planned for it."""

    instance: Instance
    move: Move


@dataclass
class Disks:
    """The instance sizes and free space, in bytes, that are needed to plan copies between local storage pools."""

    sizes: Mapping[int, int] = field(default_factory=dict)
    """The size of each instance on a local pool, keyed by instance ID."""
    room: dict[tuple[str, str], int] = field(default_factory=dict)
    """The space that is still available for copies, keyed by member and pool."""


@dataclass
class Planner:
    """A planner that chooses a target host for each instance and updates its inventory after each decision."""

    inventory: Inventory
    disks: Disks = field(default_factory=Disks)
    failed: Collection[tuple[int, str]] = ()
    """The migrations that have already failed, as pairs of instance ID and target host."""

    @cached_property
    def _conflicts(self) -> dict[int, Conflict]:
        return address_conflicts(self.inventory)

    def plan_evacuation(self, member: str, *, permanent: bool = False) -> list[Decision]:
        """Decide what happens to each instance of a host that is being drained.

        If `permanent` is set, stopped instances on local pools are copied too.
        """
        leaving = [one for one in self.inventory.on(member) if not one.runs_an_osd]
        return [self._plan_departure(one, permanent=permanent) for one in placement.in_order(leaving)]

    def plan_return(self, member: str) -> Iterator[Decision]:
        """Plan the return of the instances that maintenance or healing moved off the host."""
        away = [one for one in self.inventory.instances if one.origin == member != one.member]
        for one in placement.in_order([one for one in away if self.inventory.members[one.member].serves]):
            if obstacle := self._why_cannot_return(one, member):
                yield self._decide(one, Action.STAY, obstacle)
            else:
                yield self._assign(one, member)

    def _plan_departure(self, instance: Instance, *, permanent: bool) -> Decision:
        if instance.running and instance.id in self._conflicts:
            return self._decide(instance, Action.BLOCKED, str(self._conflicts[instance.id]))
        stays = Action.STOP if instance.should_run else Action.STAY
        if obstacle := mobility.bound_because(instance, self.inventory) or mobility.backup_obstacle(instance):
            return self._decide(instance, stays, obstacle)
        if not (instance.should_run or permanent or self.inventory.on_ceph(instance.root_pool)):
            return self._decide(
                instance, stays, f"it is stopped, and its disk is on the local pool {instance.root_pool}"
            )
        members = [
            name for name in placement.candidates(instance, self.inventory) if (instance.id, name) not in self.failed
        ]
        roomy = [name for name in members if self._has_room(instance, name)]
        if not roomy:
            return self._decide(
                instance, stays, self._no_room_reason(instance) if members else "no other host is eligible to run it"
            )
        fitting = [name for name in roomy if placement.fits(instance, self.inventory, name)]
        if not fitting:
            return self._plan_without_memory(instance, roomy)
        live = [name for name in fitting if not self._restart_reason(instance, name)]
        return self._assign(instance, (live or fitting)[0])

    def _plan_without_memory(self, instance: Instance, members: Collection[str]) -> Decision:
        """Refuse the evacuation, unless the instance is a tenant's and only its marks say that it should run."""
        if not instance.takes_memory:
            return self._decide(instance, Action.STOP, "it is stopped, and no other host has the memory to start it")
        source, missing = instance.member, placement.overcommit(instance, self.inventory, members)
        reason = (
            f"it needs {format_size(instance.memory)} of memory, and the other hosts are {format_size(missing)} short"
        )
        return Decision(instance, Move(source, str(instance), Action.REFUSED, reason))

    def _why_cannot_return(self, instance: Instance, member: str) -> str:
        if instance.running and instance.id in self._conflicts:
            return f"it would not start again, because {self._conflicts[instance.id]}"
        if obstacle := mobility.bound_because(instance, self.inventory) or mobility.backup_obstacle(instance):
            return obstacle
        if member not in placement.candidates(instance, self.inventory):
            return f"{member} is not eligible to run it"
        return self._restart_to_avoid(instance, member) or self._why_no_place(instance, member)

    def _restart_to_avoid(self, instance: Instance, member: str) -> str:
        """Return why a machine that has left live could return only by a restart, or "" if that is not so."""
        if not instance.running or mobility.restarts_because(instance, self.inventory):
            return ""
        return processors.lost_flags_obstacle(instance, self.inventory, member)

    def _why_no_place(self, instance: Instance, member: str) -> str:
        if not placement.fits(instance, self.inventory, member):
            return f"it needs {format_size(instance.memory)} of memory, which is more than is free on {member}"
        there = self.inventory.neighbours_to_avoid(instance, member)
        if there and not self.inventory.neighbours_to_avoid(instance, instance.member):
            return f"{there[0]} runs on {member}, and incus.keep_apart separates the two instances"
        return "" if self._has_room(instance, member) else self._no_room_reason(instance)

    def _has_room(self, instance: Instance, member: str) -> bool:
        local = not self.inventory.on_ceph(instance.root_pool)
        return not local or self.disks.sizes.get(instance.id, 0) < self.disks.room.get((member, instance.root_pool), 0)

    def _no_room_reason(self, instance: Instance) -> str:
        size = format_size(self.disks.sizes.get(instance.id, 0))
        return f"copying its disk ({size}) would leave too little free space in the target's pool {instance.root_pool}"

    def _restart_reason(self, instance: Instance, target: str) -> str:
        if reason := mobility.restarts_because(instance, self.inventory):
            return reason
        if reason := processors.migration_obstacle(instance, self.inventory, target):
            return reason
        return "" if instance.running else "an earlier meshctl run stopped it"

    def _assign(self, instance: Instance, target: str) -> Decision:
        action, reason = self._choose_action(instance, target)
        size = self.disks.sizes.get(instance.id)
        if size is not None:
            self.disks.room[target, instance.root_pool] -= size
            self.disks.room[instance.member, instance.root_pool] = (
                self.disks.room.get((instance.member, instance.root_pool), 0) + size
            )
        neighbours = (
            tuple(map(str, self.inventory.neighbours_to_avoid(instance, target))) if instance.should_run else ()
        )
        move = Move(instance.member, str(instance), action, reason, target, size, neighbours)
        origin = instance.origin or instance.member
        instance.config = {**instance.config, marks.ORIGIN: "", marks.INCUS_ORIGIN: "" if origin == target else origin}
        instance.member = target
        return Decision(instance, move)

    def _choose_action(self, instance: Instance, target: str) -> tuple[Action, str]:
        restarts = self._restart_reason(instance, target) if instance.should_run else "it is stopped"
        if not restarts:
            return Action.LIVE, "migration.stateful is enabled"
        if not self.inventory.on_ceph(instance.root_pool):
            return Action.COPY, f"its disk is on the local pool {instance.root_pool}"
        return (Action.RESTART if instance.should_run else Action.MOVE), restarts

    @staticmethod
    def _decide(instance: Instance, action: Action, reason: str) -> Decision:
        return Decision(instance, Move(instance.member, str(instance), action, reason))
