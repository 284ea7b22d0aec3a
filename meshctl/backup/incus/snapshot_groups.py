"""Group the RBD images that need simultaneous snapshots, and freeze their instances during the snapshots."""

from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass

from meshctl.errors import HostError, HostsError
from meshctl.host.base import Host
from meshctl.services.systemd import watchdog
from meshctl.services.together import together

from .catalog import Item, list_objects

_WATCHDOG = "backup"

# The arguments are pairs of project and instance. An instance that is not frozen or was deleted is skipped.
_RESUME = """while [ $# != 0 ]; do
state=$(incus query "/1.0/instances/$2?project=$1" 2>&1) || case $state in *"not found"*) ;; *) exit 1 ;; esac
case $state in *'"status": "Frozen"'*) incus resume --project "$1" "$2" || exit ;; esac
shift 2
done"""


@dataclass(frozen=True, slots=True)
class SnapshotGroup:
    """A group of instances and their attached volumes, whose snapshots must be consistent with each other."""

    items: tuple[Item, ...]

    @property
    def frozen(self) -> list[Item]:
        """The running instances to freeze during the snapshots. A group with a single disk needs no freeze."""
        return [one for one in self.items if len(self.items) > 1 and one.body.get("status") == "Running"]


def group_items(items: Sequence[Item]) -> list[SnapshotGroup]:
    """Group instances and volumes. Instances that share a volume are in one group."""
    groups: dict[Item, tuple[Item, ...]] = {one: (one,) for one in items}
    volumes = {(one.project, one.pool, one.name): one for one in items if one.kind == "volume"}
    for instance in (one for one in items if one.kind == "instance"):
        for device in instance.body["expanded_devices"].values():
            place = (device.get("pool"), device.get("source", "").split("/")[0])
            if volume := volumes.get((instance.project, *place)) or volumes.get(("default", *place)):
                joined = tuple(dict.fromkeys((*groups[instance], *groups[volume])))
                groups |= dict.fromkeys(joined, joined)
    return [SnapshotGroup(group) for group in dict.fromkeys(groups.values())]


@asynccontextmanager
async def frozen(host: Host, instances: Sequence[Item]) -> AsyncIterator[None]:
    """Freeze the instances for the duration of the context. If meshctl dies, a watchdog on the host resumes them."""
    if not instances:
        yield
        return
    names = [word for one in instances for word in (one.project, one.name)]
    await watchdog.start(host, _WATCHDOG, ["sh", "-c", _RESUME.replace("$", "$$"), "sh", *names])
    try:
        reason = "the snapshots of the instance's disks must be consistent"
        pauses = (["incus", "pause", "--project", one.project, one.name] for one in instances)
        await together(*(host.run(argv, reason=reason) for argv in pauses))
        yield
    finally:
        await host.run(["sh", "-c", _RESUME, "sh", *names], reason="the snapshots have been taken")
        await watchdog.stop(host, _WATCHDOG)


class Failures(dict[Item, HostError]):
    """The error of each object that could not be saved. One failure does not stop the backup of the others."""

    async def attempt(self, items: Sequence[Item], work: Awaitable[None]) -> None:
        try:
            await work
        except HostError as error:
            self.update(dict.fromkeys(items, error))

    async def drop_deleted(self, host: Host, note: Callable[[str], object]) -> list[Item]:
        """Forget and return the objects that no longer exist. A renamed one has kept its time of creation."""
        deleted = []
        with suppress(HostError):  # All failures stand if Incus cannot be asked.
            existing = await list_objects(host) if self else []
            created = {one.body.get("created_at") for one in existing}
            deleted = [one for one in self if one not in existing and one.body.get("created_at", "") not in created]
        for item in deleted:
            del self[item]
            note(f"the {item} was deleted during the backup, and is not in it")
        return deleted

    def raise_all(self) -> None:
        if self:
            raise HostsError(list(dict.fromkeys(self.values())))


async def take_snapshots(
    host: Host, items: Sequence[Item], take: Callable[[Sequence[Item]], Awaitable[None]], failures: Failures
) -> None:
    """Call `take` for each group while it is frozen, and once for all that need no freeze."""

    async def take_frozen(group: SnapshotGroup) -> None:
        async with frozen(host, group.frozen):
            await take(group.items)

    for item in (one for one in items if not one.pool):
        reason = f"{item} cannot be read, because it may still run on a host that does not answer"
        failures[item] = HostError(item.body["location"], reason)
    groups = group_items([one for one in items if one.pool])
    for group in (one for one in groups if one.frozen):
        await failures.attempt(group.items, take_frozen(group))
    others = [one for group in groups if not group.frozen for one in group.items]
    await failures.attempt(others, take(others))
