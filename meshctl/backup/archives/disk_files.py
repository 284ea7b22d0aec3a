"""Rebuild a disk image from the diffs in an archive, and copy a file out of its ext2, ext3 or ext4 file system."""

import gzip
import io
import os
import re
import struct
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import IO

from meshctl.backup.worker import sandbox
from meshctl.backup.worker.events import TaskError
from meshctl.errors import UsageError

_SECTOR, _CHUNK = 512, 1 << 18
_CORRECTED = 3
"""The highest exit code with which e2fsck has left no errors."""


def apply_diff(disk: IO[bytes], content: bytes) -> None:
    """Apply one compressed RBD diff to a disk image, ignoring the diff's snapshot records.

    The diffs are written by `meshctl/backup/incus/reader.py`.
    """
    diff = io.BytesIO(gzip.decompress(content))
    diff.readline()
    while (tag := diff.read(1)) in {b"t", b"s", b"w"}:
        if tag == b"t":
            diff.read(struct.unpack("<I", diff.read(4))[0])
        elif tag == b"s":
            disk.truncate(struct.unpack("<Q", diff.read(8))[0])
        else:
            offset, length = struct.unpack("<QQ", diff.read(16))
            disk.seek(offset)
            disk.write(diff.read(length))


def copy_file(disk: IO[bytes], path: str, out: IO[bytes], scratch: Path) -> bool:
    """Copy a regular file from the first partition that contains it, and return whether the file was found.

    `disk` is a temporary file, and `scratch` a directory for another one.
    """
    disk.flush()
    sandbox.lend(disk)
    listed = _run(disk, "partx", "-rgo", "START,SECTORS", sandbox.path_of(disk)).stdout.splitlines()
    extents = [[int(sectors) * _SECTOR for sectors in line.split()] for line in listed]
    quoted = '"{}"'.format(path.replace('"', '""'))
    for start, size in ((0, os.fstat(disk.fileno()).st_size), *extents):
        with _replayed(disk, start, size, scratch) as (file, device):
            inode = _run(file, "debugfs", "-R", f"stat {quoted}", device).stdout
            if b"Type: regular" in inode:
                _finish_copy(path, inode, _run(file, "debugfs", "-R", f"cat {quoted}", device, out=out), out)
                return True
    return False


@contextmanager
def _replayed(disk: IO[bytes], start: int, size: int, scratch: Path) -> Iterator[tuple[IO[bytes], str]]:
    """Yield the file that has a partition with its journal replayed, and the partition's name for debugfs.

    e2fsck forgets the offset after it has replayed a journal, and then fails. Such a partition gets a file of its own.
    """
    device = f"{sandbox.path_of(disk)}?offset={start}"
    if b"needs_recovery" not in _run(disk, "debugfs", "-cR", "features", device).stdout:
        yield disk, device
    elif start == 0:
        yield disk, _replay_journal(disk)
    else:
        with tempfile.TemporaryFile(dir=scratch) as partition:
            _copy_without_holes(disk, start, size, partition)
            sandbox.lend(partition)
            yield partition, _replay_journal(partition)


def _copy_without_holes(disk: IO[bytes], start: int, size: int, partition: IO[bytes]) -> None:
    disk.seek(start)
    while data := disk.read(min(_CHUNK, size - partition.tell())):
        if data == bytes(len(data)):
            partition.seek(len(data), os.SEEK_CUR)
        else:
            partition.write(data)
    partition.truncate()
    partition.flush()


def _replay_journal(partition: IO[bytes]) -> str:
    """Return the name of the partition for debugfs."""
    replay = _run(partition, "e2fsck", "-y", "-E", "journal_only", sandbox.path_of(partition))
    if replay.returncode not in range(_CORRECTED + 1):
        reason = " ".join((replay.stderr + replay.stdout).decode(errors="replace").split())[-400:]
        advice = "Omit the path to extract the whole disk, and repair its file system."
        raise UsageError(f"the journal cannot be replayed: {reason}", advice=advice)
    return sandbox.path_of(partition)


def _finish_copy(path: str, inode: bytes, result: "subprocess.CompletedProcess[bytes]", out: IO[bytes]) -> None:
    """Raise UsageError unless debugfs has copied the whole file. It exits with 0 after an error."""
    advice = "Use a different archive."
    if complaints := result.stderr.decode(errors="replace").splitlines()[1:]:  # line 1 is the version
        raise UsageError(f"{path} cannot be read: {complaints[0]}", advice=advice)
    size = int(re.findall(rb"Size: (\d+)", inode)[0])
    if b"Size of inline data" in inode and not result.returncode:
        out.truncate(size)  # debugfs copies all the room that the inode has for data.
    copied = os.fstat(out.fileno()).st_size
    if copied != size:
        raise UsageError(f"{path} cannot be read: debugfs has copied {copied} of {size} bytes", advice=advice)


def _run(disk: IO[bytes], *argv: str, out: IO[bytes] | None = None) -> "subprocess.CompletedProcess[bytes]":
    try:
        return sandbox.run(argv, disk, out=out)
    except TaskError as error:
        advice = (
            "Reading a disk image needs the packages e2fsprogs, util-linux and libseccomp2, and either Landlock or "
            "root. Without them, omit the path to extract the whole disk."
        )
        raise UsageError(str(error), advice=advice) from None
