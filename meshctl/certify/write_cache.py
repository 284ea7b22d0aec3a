"""Measure an empty SATA or SAS disk again with its volatile write cache disabled.

Writing to `cache_type` sends MODE SELECT to the disk. `queue/write_cache` must not be used instead: it only stops the
kernel's flushes and leaves the disk's cache enabled, so the disk would seem fast and could lose data.
"""

from pathlib import PurePosixPath

from meshctl.errors import CommandError, CommandTimeout
from meshctl.host.base import Host
from meshctl.services.disks import DiskFacts, measure

from . import sysfs
from .facts import WithoutCache

BLOCK_DEVICES = "/sys/class/block"
ENABLED, DISABLED = "write back", "write through"


async def measure_without_cache(host: Host, disk: DiskFacts, directory: str = BLOCK_DEVICES) -> WithoutCache:
    """Disable the write cache of an empty disk for one measurement. A cache that is already disabled stays so.

    A partition has no `device` in /sys, so the cache of a disk with other partitions is never changed.
    """
    name = PurePosixPath(disk.real).name
    pattern = f"{directory}/{name}/device/scsi_disk/*/cache_type"
    original = await sysfs.read_settings(host, [pattern])
    if len(original) != 1:
        return WithoutCache(missing="Linux cannot switch the write cache of this device")
    ((path, value),) = original.items()
    if value != ENABLED:
        return WithoutCache(missing=f"the cache type is already `{value}`")
    try:
        async with sysfs.changed(host, f"write-cache-{name}", {path: DISABLED}, original=original):
            return WithoutCache(await measure(host, disk), path)
    except (CommandError, CommandTimeout) as error:
        return WithoutCache(missing=error.message)
