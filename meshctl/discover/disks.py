"""Decide which of a host's disks `discover` proposes as OSDs."""

import re
from collections.abc import Sequence

from meshctl.services.disks import Verdict, describe, judge_disk

from .parse import FoundDisk

SMALLEST_OSD = 5 << 30
"""The minimum size of an OSD disk in bytes. ceph-volume rejects disks smaller than 5 GB."""

SMALL = 32 << 30
"""The size in bytes below which a disk is usually a cache module, such as Intel's Optane Memory."""

_MUCH_LARGER = 4
_USB = re.compile(r"/usb\d+/")


def unfit(disk: FoundDisk) -> str:
    """Return the reason why a disk cannot become an OSD, or "" if it can."""
    if judge_disk(disk.facts, None) is not Verdict.EMPTY:
        return describe(disk.facts)
    if disk.removable:
        return "removable"
    return "" if disk.facts.size >= SMALLEST_OSD else "too small for an OSD"


def drawback(disk: FoundDisk, host_disks: Sequence[FoundDisk]) -> str:
    """Return the reason why a disk that could become an OSD is left for the operator to add, or ""."""
    if reason := _connection_drawback(disk):
        return reason
    sizes = [one.facts.size for one in host_disks if not unfit(one) and not _connection_drawback(one)]
    if disk.facts.size < SMALL and max(sizes, default=0) >= _MUCH_LARGER * disk.facts.size:
        return "much smaller than the host's other empty disk, so it could fill up first and stop all writes"
    return ""


def _connection_drawback(disk: FoundDisk) -> str:
    if _USB.search(disk.sysfs):
        return "connected by USB, so it may reset or be unplugged"
    if disk.facts.real.startswith("/dev/mmcblk"):
        return "eMMC or an SD card, which is slow and wears out quickly"
    return ""
