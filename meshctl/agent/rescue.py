"""Give the instances of a lost host to other hosts. The host must be fenced first. No data is copied."""

from collections.abc import Collection, Iterator, Sequence

from . import database
from .instances import mobility, moving, placement, starts
from .instances.inventory import Instance, Inventory
from .system import System

_OTHER_GROUP = "Project isn't allowed to use this cluster member"


def best_hosts(one: Instance, found: Inventory) -> list[str]:
    """Return the members that may run an instance, best first. Those that lack memory or are not ready come last."""
    hosts = placement.candidates(one, found)
    return sorted(hosts, key=lambda name: (not placement.fits(one, found, name), not found.members[name].ready))


def take_over(system: System, one: Instance, target: str) -> None:
    """Move an instance whose member is offline. Incus then changes only its database."""
    system.incus("POST", one.path(target=target), {"migration": True, "live": False}, moving.START)
    one.member = target


def forget_backups(system: System, name: str) -> None:
    """Delete the records of the backups on a lost member, because Incus cannot move an instance that has one."""
    system.sql(database.delete_backup_records(name))


def main(system: System, name: str, targets: str, instance_hosts: str) -> Iterator[str]:
    """Move all instances on Ceph off a member that is removed for good, and start those that were running.

    The last two arguments list members with commas. Unsuitable targets are a last resort, because an instance that
    stays is deleted with its member. The result has a line for each instance that does not start.
    """
    found = moving.read_inventory(system)
    if saved := [one for one in placement.in_order(found.on(name)) if mobility.is_on_ceph(one, found)]:
        forget_backups(system, name)
    for one in saved:
        allowed = targets.split(",")
        _move_to_first(
            system, one, [host for host in dict.fromkeys(best_hosts(one, found) + allowed) if host in allowed]
        )
    yield from _start_all(system, found, instance_hosts.split(","))


def _move_to_first(system: System, one: Instance, targets: Sequence[str]) -> None:
    for target in targets:
        try:
            take_over(system, one, target)
        except OSError as error:
            if _OTHER_GROUP not in str(error):
                raise
        else:
            return
    raise OSError(
        f"instance {one.name} cannot be taken over: its project {one.project} may not use {', '.join(targets)}; "
        f"run `incus project unset {one.project} restricted.cluster.groups`"
    )


def _start_all(system: System, found: Inventory, hosts: Collection[str]) -> Iterator[str]:
    """Start the stopped instances that are recorded as running, which includes those of an interrupted rescue."""
    listed = system.incus("GET", "/1.0/instances?recursion=1&all-projects=true", seconds=moving.START)
    stopped = {(one["project"], one["name"]) for one in listed if one["status"] == "Stopped"}
    ran = (one for one in found.instances if one.running and mobility.is_on_ceph(one, found))
    waiting = (one for one in ran if one.member in hosts and (one.project, one.name) in stopped)
    for one, error in starts.start_all(system, waiting, moving.start):
        reason = moving.brief(str(error))
        yield f"instance {one.name} ({one.project}) was moved to {one.member} but does not start: {reason}"
