"""Decide which hosts have a CPU on which a virtual machine can start, or to which it can migrate live."""

from . import keys
from .capacity import MOST_HOTPLUG_CPUS, Capacity
from .inventory import Instance, Inventory
from .marks import BOOT_STATE


def has_enough_threads(one: Instance, found: Inventory, member: str) -> bool:
    """Return whether a host has the CPUs that an instance needs. Incus gives a container fewer if necessary."""
    capacity = found.members[member].capacity
    return not (one.is_vm and capacity and capacity.threads) or _threads_needed(one) <= capacity.threads


def migration_obstacle(one: Instance, found: Inventory, target: str) -> str:
    """Return why the target's CPU would crash a virtual machine in a live migration, or "" if no reason is known."""
    here, there = found.members[one.member].capacity, found.members[target].capacity
    if not (one.is_vm and here and there):
        return ""
    if here.vendor != there.vendor:
        return f"{target} has a CPU from a different vendor"
    if obstacle := lost_flags_obstacle(one, found, target):
        return obstacle
    if _uses_host_cpu(one) and here.model != there.model and not _are_same_processor(here, there):
        return f"it uses all features of its host's CPU, and those of {target} differ"
    if _slots_follow_host(one) and len({min(host.threads, MOST_HOTPLUG_CPUS) for host in (here, there)} - {0}) > 1:
        return f"the number of CPU threads is {here.threads} on {one.member} and {there.threads} on {target}"
    return ""


def lost_flags_obstacle(one: Instance, found: Inventory, target: str) -> str:
    """Return which flags a virtual machine would lose on a host with the same processor, or "" if it loses none.

    Such hosts differ while only some run a new kernel or microcode. Additional flags on the target do no harm.
    """
    here, there = found.members[one.member].capacity, found.members[target].capacity
    if not (_uses_host_cpu(one) and here and there and _are_same_processor(here, there)):
        return ""
    lost = sorted(here.flags - there.flags)
    return f"it uses all features of its host's CPU, and {target} lacks {', '.join(lost)}" if lost else ""


def _uses_host_cpu(one: Instance) -> bool:
    return one.is_vm and '"cpu_type":"host' in one.config.get(BOOT_STATE, "")


def _are_same_processor(here: Capacity, there: Capacity) -> bool:
    return bool(here.processor) and here.processor == there.processor


def _has_fixed_cpus(one: Instance) -> bool:
    return not keys.is_cpu_count(one.config.get("limits.cpu", ""))


def _threads_needed(one: Instance) -> int:
    threads = keys.cpu_threads(one.config.get("limits.cpu", ""))
    return threads if _has_fixed_cpus(one) else min(threads, MOST_HOTPLUG_CPUS)


def _slots_follow_host(one: Instance) -> bool:
    """Return whether Incus gives the virtual machine one CPU hotplug slot for each thread of its current host.

    QEMU cannot load the state of a machine with a different number of slots. Since version 7.0.2, Incus records the
    number when it starts a machine, and keeps it in a migration. A machine with fixed CPUs has no such slots.
    """
    return not _has_fixed_cpus(one) and '"max_cpus"' not in one.config.get(BOOT_STATE, "")
