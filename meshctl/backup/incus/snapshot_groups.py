"""Group the RBD images that need simultaneous snapshots, and freeze their instances during the snapshots."""

from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass

from meshctl.host.base import Host
from meshctl.services.systemd import watchdog
from meshctl.services.together import together

from .catalog import Item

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
