"""Mount FUSE file systems for the duration of a task."""

import shutil
import signal
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import IO

from .events import TaskError

_PATIENCE = 1800


def _is_mounted(point: Path) -> bool:
    return f"/{point.name} " in Path("/proc/self/mounts").read_text(errors="replace")


def _unmount(point: Path) -> None:
    if _is_mounted(point):
        subprocess.run(["fusermount", "-uz", str(point)], capture_output=True, timeout=60, check=False)


@contextmanager
def mount_point(parent: str | None = None) -> Iterator[Path]:
    """Yield an empty directory. It is never deleted recursively, because a file system may still be mounted on it."""
    if not shutil.which("fusermount"):
        raise TaskError("fusermount is not installed")
    point = Path(tempfile.mkdtemp(prefix="meshctl-mount-", dir=parent))
    try:
        yield point
    finally:
        _unmount(point)
        point.rmdir()


@contextmanager
def hidden_mount_point() -> Iterator[Path]:
    """Yield a mount point in a private directory. Another user reaches its files only through an open descriptor."""
    parent = tempfile.mkdtemp(prefix="meshctl-hidden-")
    try:
        with mount_point(parent) as point:
            yield point
    finally:
        Path(parent).rmdir()


def wait_for_mount(point: Path, is_alive: Callable[[], bool]) -> bool:
    deadline = time.monotonic() + _PATIENCE
    while not _is_mounted(point) and is_alive() and time.monotonic() < deadline:
        time.sleep(0.02)  # A server in the foreground does not report that it has mounted.
    return _is_mounted(point)


@contextmanager
def served(
    argv: Sequence[str],
    point: Path,
    environment: Mapping[str, str] | None = None,
    watch: Callable[["subprocess.Popen[bytes]", IO[bytes]], None] | None = None,
) -> Iterator["subprocess.Popen[bytes]"]:
    """Run a FUSE server in the foreground while the block runs. `watch` gets it and its errors in a thread."""
    with (
        tempfile.TemporaryFile() as log,
        subprocess.Popen(argv, stdout=subprocess.DEVNULL if watch else log, stderr=log, env=environment) as process,
    ):
        if watch:
            threading.Thread(target=watch, args=(process, log), daemon=True).start()
        try:
            if not wait_for_mount(point, lambda: process.poll() is None):
                log.seek(0)
                raise TaskError(f"{argv[0]} cannot mount: {log.read().decode(errors='replace').strip()[-400:]}")
            yield process
        finally:
            _unmount(point)
            process.send_signal(signal.SIGINT)
            try:
                process.wait(timeout=60)
            finally:
                process.kill()
