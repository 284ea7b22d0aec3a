"""Choose a host for an instance, and check that the remaining hosts have enough memory if some hosts fail."""

from collections import Counter
from collections.abc import Collection
from copy import deepcopy
from dataclasses import dataclass

from meshctl.agent.sizes import format_size

from . import mobility, processors
from .inventory import Instance, Inventory, Member

_UNKNOWN = 1 << 60
"""The memory assumed for a host that has not published its capacity. The value is so large that every instance fits."""


def free_memory(found: Inventory, member: str) -> int:
    """Return the bytes that a member has left for additional instances, which is negative if it is overcommitted."""
    capacity = found.members[member].capacity
    return (capacity.available if capacity else _UNKNOWN) - sum(
        one.memory for one in found.on(member) if one.takes_memory
    )


def candidates(one: Instance, found: Inventory) -> list[str]:
    """Return the other members that may run the instance, best first, even if they lack the memory.

    Members that have the instance's networks come first, then those that satisfy `incus.keep_apart`, then its original
    member, then those from which a virtual machine could return live, and then those with the most free memory.
    """
    members = [other for other in found.members.values() if other.name != one.member and _may_run(one, other, found)]

    def rank(name: str) -> tuple[bool, int, bool, bool, int]:
        other_cpu = bool(processors.migration_obstacle(one, found, name))
        neighbours = len(found.neighbours_to_avoid(one, name))
        return found.is_cut_off(one, name), neighbours, name != one.origin, other_cpu, -free_memory(found, name)

    return sorted((member.name for member in members), key=rank)


def _may_run(one: Instance, member: Member, found: Inventory) -> bool:
    group, allowed = one.config.get("volatile.cluster.group"), found.allowed_groups.get(one.project)
    is_origin = member.name == one.trusted_origin
    scheduled = is_origin or member.scheduler == "all" or (member.scheduler == "group" and bool(group))
    able = not one.is_vm or member.capacity is None or member.capacity.runs_vms
    in_groups = (not group or group in member.groups) and (allowed is None or bool(allowed & member.groups))
    return member.serves and scheduled and able and in_groups and processors.has_enough_threads(one, found, member.name)


def fits(one: Instance, found: Inventory, member: str) -> bool:
    """Return whether a member has enough memory for the instance. An instance that stays stopped always fits."""
    return not one.should_run or one.memory <= free_memory(found, member)


def healing_candidates(one: Instance, found: Inventory) -> list[str]:
    """Return the members that may run an instance and those that share its volumes, best first.

    If one of them has already moved, the others must follow it.
    """
    names = candidates(one, found)
    for other in found.with_companions(one)[1:]:
        allowed = candidates(other, found) if other.member == one.member else [other.member]
        names = [name for name in names if name in allowed]
    return names


def left_behind(one: Instance, found: Inventory) -> list[Instance]:
    """Return an instance, and those that share its volumes and are still on its member."""
    return [other for other in found.with_companions(one) if other.member == one.member]


def _group_memory(one: Instance, found: Inventory) -> int:
    return sum(other.memory for other in left_behind(one, found) if other.should_run)


def healing_hosts(one: Instance, found: Inventory) -> list[str]:
    """Return the `healing_candidates` that have enough memory. Instances that stay stopped always fit."""
    needed = _group_memory(one, found)
    return [name for name in healing_candidates(one, found) if not needed or needed <= free_memory(found, name)]


def by_priority(instances: Collection[Instance]) -> list[Instance]:
    """Sort instances by `boot.autostart.priority`, and then by memory size in descending order.

    Placing large instances first makes the best use of the hosts' free memory.
    """
    return sorted(instances, key=lambda one: (-one.number("boot.autostart.priority"), -one.memory))


def in_order(instances: Collection[Instance]) -> list[Instance]:
    """Sort instances in the order in which they get memory.

    The owner's instances come first. The tenants then take turns, so a tenant's priorities order only that tenant's
    instances. A tenant's instance whose host saw no processes comes last, because its power state may be forged.
    """
    turns: Counter[str] = Counter()
    ranks: dict[int, tuple[bool, bool, int]] = {}
    for one in by_priority(instances):
        turns[one.tenant] += 1
        ranks[one.id] = (one.restricted, one.restricted and not one.takes_memory, turns[one.tenant])
    return sorted(instances, key=lambda one: ranks[one.id])


@dataclass(frozen=True)
class Shortfall:
    """The amount of memory that the remaining hosts lack, and the instances that do not fit."""

    missing: int = 0
    instances: tuple[str, ...] = ()

    def __str__(self) -> str:
        return f"the other hosts lack {format_size(self.missing)} of memory for {', '.join(self.instances)}"


def could_lose_a_host(found: Inventory) -> bool:
    """Return whether all members are in service and a majority would remain if one of them failed."""
    return len(found.members) > 2 and all(member.serves for member in found.members.values())  # noqa: PLR2004


def shortfall(found: Inventory, lost: Collection[str]) -> Shortfall:
    """Simulate the failure of the hosts in `lost`, and return how much memory is missing to restart their instances.

    The simulation works on a copy of the inventory.
    """
    after = deepcopy(found)
    leaving = [name for name in lost if name in after.members and after.members[name].serves]
    for name in leaving:
        after.members[name].online = False
    running = (one for name in leaving for one in after.on(name) if one.takes_memory)
    healed = in_order([one for one in running if mobility.heals(one, after)])
    left = [one for one in healed if one.member in leaving and not _place(one, after) and candidates(one, after)]
    return Shortfall(sum(overcommit(one, after, candidates(one, after)) for one in left), tuple(map(str, left)))


def successors(found: Inventory, lost: Collection[str]) -> set[str]:
    """Return the members on which the instances of the hosts in `lost` might be restarted."""
    healed = (one for name in lost for one in found.on(name) if mobility.heals(one, found))
    return {name for one in healed for name in candidates(one, found)} - set(lost)


def _place(one: Instance, found: Inventory) -> bool:
    hosts = healing_hosts(one, found)
    for other in left_behind(one, found) if hosts else ():
        other.member = hosts[0]
    return bool(hosts)


def overcommit(one: Instance, found: Inventory, members: Collection[str]) -> int:
    """Assign an instance that fits on no member to the member with the most free memory.

    Return the number of bytes by which the instance exceeds that free memory.
    """
    target = max(members, key=lambda name: free_memory(found, name))
    missing = one.memory - max(0, free_memory(found, target))
    one.member = target
    return missing


def not_healed_because(one: Instance, found: Inventory) -> str:
    """Return why an instance of a failed host cannot start elsewhere now, or "" if no reason is known."""
    if any(other.backup for other in left_behind(one, found)):
        return "Incus cannot move an instance that has a backup record"
    members = healing_candidates(one, found)
    if not members:
        return "no other online host is eligible to run it"
    if not healing_hosts(one, found):
        needed, most = _group_memory(one, found), max(0, *(free_memory(found, name) for name in members))
        return f"it needs {format_size(needed)} of memory, and no host has more than {format_size(most)} free"
    return ""


def stranded(found: Inventory) -> list[Instance]:
    """Return the instances that are still on a failed host although failover should have restarted them elsewhere."""
    lost = [member.name for member in found.members.values() if not member.online and not member.in_service]
    return [one for name in lost for one in found.on(name) if mobility.heals(one, found)]
