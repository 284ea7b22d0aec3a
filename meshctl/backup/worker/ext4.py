"""Open the ext2, ext3 and ext4 file systems of a saved disk, and download only the blocks that are read."""

import multiprocessing
import os
import stat
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Protocol

from . import debugfs, fuse_server, mounts, sandbox
from .events import TaskError
from .restic import STALL

_SECTOR = 512
_MAGIC, _MAGIC_OFFSET = b"\x53\xef", 1080
_CORRECTED = 3
"""The highest exit code with which e2fsck has left no errors."""


class Blocks(Protocol):
    """A disk that can be read at any offset."""

    size: int

    def read(self, offset: int, length: int) -> bytes: ...


class _Overlay(fuse_server.FileSystem):
    """A directory in which the file N is the disk from its sector N on. Writes stay in memory."""

    cached = True  # debugfs reads one block at a time.

    def __init__(self, disk: Blocks) -> None:
        self._disk = disk
        self._written: dict[int, bytes] = {}
        self.failed = multiprocessing.get_context("fork").Event()
        """Whether a read of the disk has failed, in the process that serves the files."""

    def attributes(self, path: str) -> tuple[int, int, int]:
        if path[1:].isdecimal():
            return stat.S_IFREG, self._disk.size - int(path[1:]) * _SECTOR, 0
        return (stat.S_IFDIR, 0, 0) if path == "/" else super().attributes(path)

    def read(self, path: str, length: int, offset: int, _handle: int) -> bytes:
        first, skip = divmod(int(path[1:]) * _SECTOR + offset, _SECTOR)
        return bytes(self._sectors(first, -(-(skip + length) // _SECTOR))[skip : skip + length])

    def _sectors(self, first: int, count: int) -> bytearray:
        written = [number for number in range(count) if first + number in self._written]
        data = bytearray(count * _SECTOR if len(written) == count else self._read_disk(first, count))
        for number in written:
            data[number * _SECTOR : (number + 1) * _SECTOR] = self._written[first + number]
        return data

    def _read_disk(self, first: int, count: int) -> bytes:
        try:
            return self._disk.read(first * _SECTOR, count * _SECTOR)
        except Exception:
            self.failed.set()
            raise

    def write(self, path: str, data: bytes, offset: int) -> int:
        first, skip = divmod(int(path[1:]) * _SECTOR + offset, _SECTOR)
        count = -(-(skip + len(data)) // _SECTOR)
        whole = bytearray(data) if len(data) == count * _SECTOR else self._sectors(first, count)
        whole[skip : skip + len(data)] = data
        self._written |= {first + at: bytes(whole[at * _SECTOR : (at + 1) * _SECTOR]) for at in range(count)}
        return len(data)


def _partition_starts(file: Path) -> list[str]:
    """Return the first sector of each partition."""
    with file.open("rb") as disk:
        listed = sandbox.run(["partx", "-rgo", "START", sandbox.path_of(disk)], disk, timeout=STALL).stdout
    return [str(int(start)) for start in listed.split()]


@contextmanager
def partitions(disk: Blocks) -> Iterator[list[Path]]:
    """Yield a file for each ext file system. Another process serves them, or a killed task would wait for itself.

    Raises TaskError at the end if any read of the disk has failed. debugfs may turn such an error into a short file or
    zeros, and partx into a disk without partitions, so no result of the block can be trusted.
    """
    overlay = _Overlay(disk)
    with mounts.hidden_mount_point() as point:
        serve = fuse_server.server(overlay, point, parallel=1, for_other_users=os.geteuid() == 0)
        server = multiprocessing.get_context("fork").Process(target=lambda: (os.dup2(2, 1), serve()))
        server.start()
        if not mounts.wait_for_mount(point, server.is_alive):
            raise TaskError("FUSE cannot mount; check that /dev/fuse exists")
        whole = disk.read(_MAGIC_OFFSET, 2) == _MAGIC
        starts = ["0"] if whole else _partition_starts(point / "0")
        try:
            yield [point / start for start in starts if disk.read(int(start) * _SECTOR + _MAGIC_OFFSET, 2) == _MAGIC]
        finally:
            if overlay.failed.is_set():
                raise TaskError("Input/output error in a part of the disk")
            if not server.is_alive():
                raise TaskError("the process that reads the disk was killed, perhaps for a lack of memory")


@contextmanager
def opened(file: Path) -> Iterator[debugfs.Reader]:
    """Yield a reader of a file system, after its journal has been replayed."""
    with file.open("rb") as partition:
        argv = ["e2fsck", "-p", "-E", "journal_only", sandbox.path_of(partition)]
        if (replay := sandbox.run(argv, partition, timeout=STALL)).returncode not in range(_CORRECTED + 1):
            reason = " ".join((replay.stderr + replay.stdout).decode(errors="replace").split())[-400:]
            raise TaskError(f"the journal cannot be replayed: {reason}")
        with debugfs.reading(partition) as reader:
            yield reader
