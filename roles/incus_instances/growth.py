"""Complete the growth of a container's disks after a run has failed in the middle of it.

Incus first grows the block device and then the file system. If the second half fails, the next attempt finds the device
at its new size, and succeeds without touching the file system (SetVolumeQuota in driver_ceph_volumes.go). The disks are
therefore recorded in the container for as long as their growth is not known to be complete.
"""

from collections.abc import AsyncIterator, Collection, Iterable
from contextlib import asynccontextmanager
from typing import Any

from meshctl.contract.cluster import Cluster
from meshctl.errors import CommandError, HostError
from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.topology.instances import Entry

from .differences import Difference

Json = Any
GROWING = "user.meshctl.growing"
"""The key that lists the disks whose file system may be smaller than their block device."""
_POOLS = "/var/lib/incus/storage-pools"
_TIMEOUT = 1800.0


def unfinished_disks(instance: Json) -> list[str]:
    """Return the disks whose growth an earlier run has not completed."""
    return str(instance["config"].get(GROWING, "")).split()


@asynccontextmanager
async def recording(host: Host, entry: Entry, instance: Json, changes: Iterable[Difference]) -> AsyncIterator[None]:
    """Record the disks that these changes grow, and delete that record only if the changes succeed."""
    earlier = set(unfinished_disks(instance))
    resized = {one.key.removesuffix(":size") for one in changes if one.key.endswith(":size")}
    added = set() if entry.section.is_vm else resized.intersection(entry.section.disks) - earlier
    if added:
        await _record(host, entry, earlier | added, f"{entry}: record the disks that grow")
    yield
    if added:
        await _record(host, entry, earlier, f"{entry}: its disks have grown")


async def _record(host: Host, entry: Entry, disks: Collection[str], reason: str) -> None:
    if disks:
        await host.run([*entry.command("config", "set"), f"{GROWING}={' '.join(sorted(disks))}"], reason=reason)
    else:
        await host.run([*entry.command("config", "unset"), GROWING], reason=reason)


async def finish(host: Host, cluster: Cluster, entry: Entry) -> None:
    """Grow the file systems of the recorded disks. They are mounted only while the container runs."""
    instance: Json = await incusapi.read(host, entry.path(), dict)
    if instance["status"] != "Running":
        cluster.note(f"the disks of {entry} finish growing in a bootstrap in which it runs")
        return
    home, devices = cluster.member(instance["location"]), instance["expanded_devices"]
    for disk in unfinished_disks(instance):
        if disk in devices:
            await _grow_file_system(home, entry, disk, _mount_point(entry, devices[disk]))
    await _record(host, entry, (), f"{entry}: its disks have grown")


def _mount_point(entry: Entry, device: Json) -> str:
    """Return the directory on the host at which Incus mounts the volume of a disk."""
    if source := device.get("source"):
        return f"{_POOLS}/{device.get('pool')}/custom/{entry.project}_{source}"
    directory = entry.name if entry.project == "default" else f"{entry.project}_{entry.name}"
    return f"{_POOLS}/{device.get('pool')}/containers/{directory}"


async def _grow_file_system(host: Host, entry: Entry, disk: str, mount_point: str) -> None:
    columns = "--output=FSTYPE,FSROOT,SOURCE"
    mount = await host.query(["findmnt", "--noheadings", "--raw", columns, "--mountpoint", mount_point], ok=(0, 1))
    if not (argv := _grow_command(mount.stdout.split(), mount_point)):
        return
    try:
        await host.run(argv, reason=f"the growth of the disk {disk} of {entry} was interrupted", timeout=_TIMEOUT)
    except CommandError as error:
        accept = " ".join([*entry.command("config", "unset"), GROWING])
        advice = f"Fix that cause, and run bootstrap again. To keep the smaller file system, run `{accept}` on a host."
        message = f"the file system on the disk {disk} of {entry} does not grow: {error.message}"
        raise HostError(host.name, message, advice=advice) from error


def _grow_command(mount: list[str], mount_point: str) -> list[str]:
    """Return the command with which Incus grows a mounted file system. It does nothing if there is no room.

    The result is empty for a volume without a block device of its own, such as a directory or a Btrfs subvolume.
    """
    match mount:
        case ["ext4", "/", device, *_]:
            return ["resize2fs", device]
        case ["xfs", "/", *_]:
            return ["xfs_growfs", mount_point]
        case ["btrfs", "/", *_]:
            return ["btrfs", "filesystem", "resize", "max", mount_point]
    return []
