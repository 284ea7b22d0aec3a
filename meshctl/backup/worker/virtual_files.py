"""Show data to restic as files, through FUSE. restic reads only those whose size or time differs from its parent's."""

import errno
import itertools
import os
import signal
import stat
import threading
from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path
from typing import IO, Any, Protocol

from . import mounts
from .events import TaskError, report
from .restic import Restic


class Source(Protocol):
    """Files with paths such as /NAME or /DIRECTORY/NAME."""

    def paths(self) -> Iterable[str]: ...

    def describe(self, path: str) -> tuple[int, int]:
        """Return the size of a file and its version, which must differ whenever the content does."""
        ...

    def open(self, path: str) -> IO[bytes]: ...


class FileSystem:
    """The interface of fusepy, which calls the methods that a subclass has."""

    use_ns = True

    def __call__(self, operation: str, *arguments: Any) -> Any:
        return getattr(self, operation)(*arguments)

    def server(self, point: Path, **options: bool) -> Callable[[], object]:
        """Return a function that serves the file system until it is unmounted."""
        try:
            import fusepy  # type: ignore[import-not-found]  # noqa: PLC0415  (only some tasks need it)
        except ImportError:
            raise TaskError("python3-fusepy is not installed") from None
        return lambda: fusepy.FUSE(self, str(point), foreground=True, **options)


class _Tree(FileSystem):
    def __init__(self, source: Source) -> None:
        self._source, self._handles = source, itertools.count(1)
        self._open: dict[int, IO[bytes]] = {}
        self._names: dict[str, list[str]] = defaultdict(list)
        self.bytes_read = 0
        self.failure: Exception | None = None
        for directory, name in map(os.path.split, source.paths()):
            self._names[directory].append(name)
        self._names["/"] += [path[1:] for path in list(self._names) if path != "/"]

    def __call__(self, operation: str, *arguments: Any) -> Any:
        """Stop restic at the first error. It would otherwise try all other files, and save a snapshot without some."""
        if operation == "getattr":
            return self.getattr(*arguments)
        try:
            return super().__call__(operation, *arguments)
        except Exception as error:
            if not self.failure:
                self.failure = error
                os.killpg(0, signal.SIGINT)
            raise OSError(errno.EIO, "") from error

    def getattr(self, path: str, _handle: object = None) -> dict[str, int]:
        if path in self._names:
            return {"st_mode": stat.S_IFDIR | 0o700, "st_nlink": 2, "st_ino": 1}
        try:
            size, version = self._source.describe(path)
        except (KeyError, ValueError):
            raise OSError(errno.ENOENT, "") from None
        mode = stat.S_IFREG | 0o600
        return {"st_mode": mode, "st_nlink": 1, "st_ino": 1, "st_size": size, "st_mtime": version}

    def readdir(self, path: str, _handle: int) -> list[str]:
        return self._names[path]

    def open(self, path: str, _flags: int) -> int:
        return next(self._handles)

    def read(self, path: str, size: int, _offset: int, handle: int) -> bytes:
        """Return the next bytes. restic reads each file in order, and `direct_io` prevents reading ahead."""
        if handle not in self._open:
            self._open[handle] = self._source.open(path)
        data = self._open[handle].read(size)
        self.bytes_read += len(data)
        return data

    def release(self, _path: str, handle: int) -> None:
        if file := self._open.pop(handle, None):
            file.close()


def back_up(restic: Restic, source: Source, tags: Sequence[str], parent: str, done: int = 0) -> dict[str, Any]:
    """Write a snapshot of the files. `done` is the number of bytes that the task has read before."""
    tree, base = _Tree(source), f"--parent={parent}" if parent else "--force"
    with mounts.mount_point() as point:
        # restic stores the numbers of the inodes, so changing ones would make it upload all directories again.
        server = threading.Thread(target=tree.server(point, ro=True, direct_io=True, use_ino=True), daemon=True)
        server.start()
        if not mounts.wait_for_mount(point, server.is_alive):
            raise TaskError("FUSE cannot mount; check that /dev/fuse exists")
        try:
            saved = restic.backup(
                tags, "--ignore-inode", base, ".", within=point, watch=lambda _: report(done=done + tree.bytes_read)
            )
        finally:
            if tree.failure:
                raise tree.failure
    return saved | {"read": tree.bytes_read}
