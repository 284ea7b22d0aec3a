"""Read the size, the firmware type and the data of disk images with QEMU's tools."""

import json
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from uuid import UUID

from . import nbd
from .disk_formats import QCOW2, SECTOR, qemu_filename
from .files import Region, program
from .guest import BIOS, MIB, UEFI, Block, Progress, SourceError

_ESP_GPT, _ESP_MBR = UUID("c12a7328-f81f-11d2-ba4b-00a0c93ec93b").bytes_le, 0xEF
"""The partition types of an EFI system partition."""
_CHECK_PASSED = (0, 3, 63)
"""The exit codes of `qemu-img check` for a clean image, for leaked clusters, and for a format without checks."""


@dataclass(frozen=True)
class CheckedImage:
    """A disk image that has passed all checks. `filename` is the argument for QEMU's tools."""

    region: Region
    filename: str
    size: int
    ranges: Sequence[tuple[int, int]]


def open_disk(region: Region, stack: ExitStack) -> CheckedImage:
    """Check a disk image. Without `qemu-img check`, the missing end of a truncated image would be read as zeros."""
    filename = qemu_filename(region, stack)
    size = int(json.loads(_qemu_img("info", region, filename))["virtual-size"])
    if not size:
        raise SourceError(f"{region.name} is empty")
    _qemu_img("check", region, filename, ok=_CHECK_PASSED)
    return CheckedImage(region, filename, size, _data_ranges(region, filename))


def _qemu_img(command: str, region: Region, filename: str, ok: Sequence[int] = (0,)) -> bytes:
    argv = [program("qemu-img"), command, "--output=json", filename]
    done = subprocess.run(argv, capture_output=True, pass_fds=[region.descriptor], check=False)
    if done.returncode not in ok:
        reason = done.stderr.decode(errors="replace").replace(filename, region.name).partition("\n")[0]
        advice = "Shut the guest down, and copy or export its disk again."
        raise SourceError(f"{region.name} is damaged or in use: {reason}", advice=advice)
    return done.stdout


def detect_firmware(disk: CheckedImage) -> str:
    """Return UEFI if the disk has an EFI system partition, and otherwise BIOS."""
    with nbd.reader(disk.region, disk.filename) as read:
        tables = read(0, min(34 * SECTOR, disk.size))  # the MBR, the GPT header and 128 GPT entries
    in_gpt = tables.startswith(b"EFI PART", SECTOR) and _ESP_GPT in tables
    return UEFI if in_gpt or _ESP_MBR in tables[450:510:16] else BIOS


def disk_blocks(disks: Sequence[CheckedImage | None], progress: Progress) -> Iterator[Block]:
    """Yield the data of the disks, without holes and zeros. None stands for a blank disk."""
    for index, disk in enumerate(disks):
        if disk is None:
            continue
        done, total = 0, sum(end - start for start, end in disk.ranges)
        with nbd.reader(disk.region, disk.filename) as read:
            for start, end in disk.ranges:
                for offset in range(start, end, MIB):
                    data = read(offset, min(MIB, end - offset))
                    yield Block(index, offset, b"" if data == bytes(len(data)) else data)
                    done += len(data)
                    progress(f"copying {disk.region.name}", done, total)


def _data_ranges(region: Region, filename: str) -> list[tuple[int, int]]:
    """Return the start and end of each range that may contain data. Adjacent ranges are merged."""
    ranges: list[tuple[int, int]] = []
    is_qcow2 = region.read(len(QCOW2)) == QCOW2
    for entry in json.loads(_qemu_img("map", region, filename)):
        if is_qcow2 and entry["data"] and "offset" in entry and entry["offset"] + entry["length"] > region.size:
            raise SourceError(f"{region.name} is truncated")  # `qemu-img check` accepts an incomplete last cluster
        if not entry["zero"]:
            start = ranges.pop()[0] if ranges and ranges[-1][1] == entry["start"] else entry["start"]
            ranges.append((start, entry["start"] + entry["length"]))
    return ranges
