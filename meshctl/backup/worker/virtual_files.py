"""Show data to restic as files, through FUSE. restic reads only those whose size or time differs from its parent's."""

import errno
import os
import signal
import stat
import threading
from collections import defaultdict
from collections.abc import Iterable, Sequence
from typing import IO, Any, Protocol

from . import fuse_server, mounts
from .events import TaskError, report
from .restic import STALL, Restic


class Source(Protocol):
    """Files with paths such as /NAME or /DIRECTORY/NAME."""

    def paths(self) -> Iterable[str]: ...

    def describe(self, path: str) -> tuple[int, int]:
        """Return the size of a file and its version, which must differ whenever the content does."""
        ...

    def open(self, path: str) -> IO[bytes]: ...


class _Tree(fuse_server.FileSystem):
    def __init__(self, source: Source) -> None:
        self._source = source
        self._open: dict[int, IO[bytes]] = {}
        self._names: dict[str, list[str]] = defaultdict(list)
        self.bytes_read = 0
        self.failure: Exception | None = None
        for directory, name in map(os.path.split, source.paths()):
            self._names[directory].append(name)
        self._names["/"] += [path[1:] for path in list(self._names) if path != "/"]

    def attributes(self, path: str) -> tuple[int, int, int]:
        try:
            return (stat.S_IFDIR, 0, 0) if path in self._names else (stat.S_IFREG, *self._source.describe(path))
        except (KeyError, ValueError):
            return super().attributes(path)

    def names(self, directory: str) -> list[str]:
        return self._names[directory]

    def read(self, path: str, size: int, _offset: int, handle: int) -> bytes:
        """Return the next bytes. restic reads each file in order, and `direct_io` prevents reading ahead."""
        try:
            if handle not in self._open:
                self._open[handle] = self._source.open(path)
            data = self._open[handle].read(size)
        except Exception as error:
            self._stop_restic(error)
            raise OSError(errno.EIO, "") from error
        self.bytes_read += len(data)
        return data

    def _stop_restic(self, error: Exception) -> None:
        """Stop restic at the first error. It would otherwise try all other files, and save a snapshot without some."""
        if not self.failure:
            self.failure = error
            os.killpg(0, signal.SIGINT)

    def release(self, handle: int) -> None:
        if file := self._open.pop(handle, None):
            file.close()


def back_up(restic: Restic, source: Source, tags: Sequence[str], parent: str, done: int = 0) -> dict[str, Any]:
    """Write a snapshot of the files. `done` is the number of bytes that the task has read before."""
    tree, base = _Tree(source), f"--parent={parent}" if parent else "--force"
    with mounts.mount_point() as point:
        server = threading.Thread(target=fuse_server.server(tree, point, parallel=8), daemon=True)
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
    server.join(STALL)  # The next mount of this process must wait for the end of this one.
    if server.is_alive():
        raise TaskError(f"another process keeps {point} open")
    return saved | {"read": tree.bytes_read}
