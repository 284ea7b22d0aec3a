"""Build the ceph-volume command that creates the OSDs of a disk, and check its prerequisites."""

from collections.abc import Collection

from meshctl.errors import HostError, RefusedError
from meshctl.host.base import Host
from meshctl.services.ceph.fsid import configured_fsid
from meshctl.services.disks import Verdict, describe, judge_disk, obstacle, read_disks
from meshctl.topology import Disk

from .zapping import databases_on, untagged_databases


async def mode(host: Host, disk: Disk) -> str:
    """Return the ceph-volume mode for a disk, `lvm` or `raw`.

    The `lvm` mode needs the device mapper, which is tested by running `dmsetup`. Checking for /dev/mapper/control is
    not enough, because in a container that file can exist even if the device mapper does not work.

    Raises HostError if the device mapper is unavailable and the disk is configured with encryption or several OSDs.
    """
    if disk.mode != "auto":
        return disk.mode
    result = await host.query(["dmsetup", "version"], ok=None)
    if not result.ok and disk.needs_lvm:
        what = f"{disk.path} is configured with encryption or several OSDs, but this kernel has no device mapper"
        raise HostError(
            host.name,
            what,
            advice="Remove `encrypted` and `osds` from the disk's entry, or use a kernel with the dm_mod module.",
        )
    return "lvm" if result.ok else "raw"


def arguments(disk: Disk, mode: str) -> list[str]:
    """Return the arguments for `ceph-volume` that prepare the disk."""
    if disk.osds > 1:
        argv = ["lvm", "batch", "--yes", "--prepare", "--bluestore", "--osds-per-device", str(disk.osds), disk.path]
    else:
        argv = [mode, "prepare", "--bluestore", "--data", disk.path]
    if disk.device_class != "auto":
        argv += ["--crush-device-class", disk.device_class]
    if disk.db:
        argv += ["--block.db", disk.db]
    return [*argv, "--dmcrypt"] if disk.encrypted else argv


async def check_db(host: Host, disk: Disk, replaced: Collection[str]) -> None:
    """Raise RefusedError if the disk's database device is not empty, because ceph-volume would overwrite it.

    `replaced` holds the UUIDs of the OSDs that are being replaced or were never finished. Their databases and
    untagged volumes are ignored: a real run has already erased them at this point, but a dry run has not.
    """
    if not disk.db:
        return
    found, fsid = (await read_disks(host, [disk.db]))[disk.db], await configured_fsid(host)
    obsolete = databases_on(found, replaced, fsid) or untagged_databases(found, fsid)
    verdict = judge_disk(found, fsid)
    if verdict is Verdict.EMPTY or (obsolete and obsolete.alone):
        return
    what = f"{disk.db}, the database device of {disk.path}, {verdict.value}: {describe(found)}"
    if verdict in {Verdict.MISSING, Verdict.UNUSABLE}:
        raise HostError(host.name, what, advice=f"Run `lsblk` on {host.name} to list the host's disks and partitions.")
    by_hand = (
        "If the data on the device is not needed, run: "
        f"wipefs --all {disk.db} && dd if=/dev/zero of={disk.db} bs=1M count=10"
    )
    raise RefusedError(host.name, what, advice=(obstacle(found) or ("", by_hand))[1])
