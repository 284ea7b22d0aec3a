"""Serve a file system that works with paths through pyfuse3, which works with inodes and has one mount per process."""

import errno
import hashlib
import itertools
import os
import posixpath
import stat
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

from .events import TaskError

try:
    import pyfuse3
    import trio
except ImportError:  # Only some tasks need them.
    pyfuse3 = trio = None


class FileSystem:
    """An empty and read-only file system, whose methods a subclass replaces."""

    cached = False
    """Whether the kernel may cache the files and read ahead."""

    def attributes(self, path: str) -> tuple[int, int, int]:
        """Return the type, the size and the modification time in nanoseconds."""
        raise FileNotFoundError(errno.ENOENT, path)

    def names(self, _directory: str) -> Sequence[str]:
        return ()

    def read(self, path: str, _size: int, _offset: int, _handle: int) -> bytes:
        raise FileNotFoundError(errno.ENOENT, path)

    def write(self, path: str, _data: bytes, _offset: int) -> int:
        raise OSError(errno.EROFS, path)

    def release(self, _handle: int) -> None:
        """Close a file."""


def _answer(method: Callable[..., Any], *arguments: object) -> Any:
    try:
        return method(*arguments)
    except OSError as error:
        raise pyfuse3.FUSEError(error.errno or errno.EIO) from error


class _Requests:
    """The handlers that replace those of `pyfuse3.Operations`."""

    supports_dot_lookup = False

    def __init__(self, files: FileSystem) -> None:
        self._files, self._handles = files, itertools.count(1)
        self._paths = {pyfuse3.ROOT_INODE: "/"}
        self._open: dict[int, str] = {}

    def _child(self, parent: int, name: str) -> Any:
        """Derive the inode from the path. restic stores it, and would upload a directory again if it changed."""
        path = posixpath.join(self._paths[parent], name)
        inode = int.from_bytes(hashlib.blake2b(os.fsencode(path), digest_size=6).digest(), "big")
        while self._paths.setdefault(inode, path) != path:
            inode += 1
        return self._entry(inode)

    def _entry(self, inode: int) -> Any:
        entry = pyfuse3.EntryAttributes()
        kind, entry.st_size, entry.st_mtime_ns = _answer(self._files.attributes, self._paths[inode])
        entry.st_ino, entry.st_mode = inode, kind | (0o700 if kind == stat.S_IFDIR else 0o600)
        return entry

    async def getattr(self, inode: int, _context: object) -> Any:
        return self._entry(inode)

    async def lookup(self, parent: int, name: bytes, _context: object) -> Any:
        return self._child(parent, os.fsdecode(name))

    async def statfs(self, _context: object) -> Any:
        return pyfuse3.StatvfsData()

    async def opendir(self, inode: int, _context: object) -> int:
        return inode

    async def readdir(self, inode: int, start: int, token: object) -> None:
        names = self._files.names(self._paths[inode])
        for at in range(start, len(names)):
            if not pyfuse3.readdir_reply(token, os.fsencode(names[at]), self._child(inode, names[at]), at + 1):
                return

    async def open(self, inode: int, _flags: int, _context: object) -> Any:
        self._open[handle := next(self._handles)] = self._paths[inode]
        return pyfuse3.FileInfo(fh=handle, direct_io=not self._files.cached)

    async def read(self, handle: int, offset: int, size: int) -> Any:
        return await trio.to_thread.run_sync(_answer, self._files.read, self._open[handle], size, offset, handle)

    async def write(self, handle: int, offset: int, data: bytes) -> Any:
        return _answer(self._files.write, self._open[handle], data, offset)

    async def release(self, handle: int) -> None:
        del self._open[handle]
        _answer(self._files.release, handle)


def server(files: FileSystem, point: Path, *, parallel: int, for_other_users: bool = False) -> Callable[[], None]:
    """Return a function that answers up to `parallel` requests at once, until the file system is unmounted."""
    if pyfuse3 is None:
        raise TaskError("python3-pyfuse3 is not installed")

    options = {"fsname=meshctl", "allow_other"} if for_other_users else {"fsname=meshctl"}

    def serve() -> None:
        pyfuse3.init(type("Requests", (_Requests, pyfuse3.Operations), {})(files), str(point), options)
        try:
            trio.run(pyfuse3.main, 1, parallel)
        finally:
            pyfuse3.close(unmount=False)

    return serve
