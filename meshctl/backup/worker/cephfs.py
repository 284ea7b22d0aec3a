"""Save and restore a CephFS as ordinary files. A snapshot has them in its directory `files`."""

import filecmp
import os
import subprocess
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

from . import mounts
from .events import report
from .plain import report_status
from .restic import STALL, Restic, ResticError

FILES = "files"
_CLOCKS = 3600
"""The seconds by which the clock of a client that writes to the file system may be behind."""


@contextmanager
def _mounted(name: str, snapshot: str = "") -> Iterator[Path]:
    """Yield a directory whose entry `files` is the file system, so that restic also saves the owner of its root."""
    options = (f"--client_fs={name}", "--client_acl_type=posix_acl", "--fuse_default_permissions=false")
    with mounts.mount_point() as source, mounts.mount_point() as parent, ExitStack() as stack:
        stack.enter_context(mounts.served(["ceph-fuse", "-f", *options, str(source)], source))
        shown = source / ".snap" / snapshot if snapshot else source
        for directory in [shown] * bool(snapshot) + [parent / FILES]:
            if directory.exists():
                directory.rmdir()
            directory.mkdir()
            stack.callback(directory.rmdir)
        subprocess.run(["mount", "--bind", shown, parent / FILES], timeout=STALL, check=True)
        stack.callback(lambda: subprocess.run(["umount", "-l", parent / FILES], timeout=STALL, check=True))
        yield parent


def _hides_changes(restic: Restic, directory: Path, parent: str, began: float) -> bool:
    """Return whether a file has changed but has kept its size and time, so that restic would skip it.

    restic's own check of the ctime also compares the inode numbers, which differ in each snapshot of a CephFS.
    """
    find = ["find", FILES, "-ignore_readdir_race", "-type", "f", "-newerct", f"@{began - _CLOCKS:.0f}", "-print0"]
    names = subprocess.run(find, cwd=directory, capture_output=True, timeout=48 * STALL, check=True).stdout
    if not names:
        return False
    with restic.mounted() as root:
        return any(_is_hidden(directory / name, root / parent / name) for name in os.fsdecode(names).split("\0")[:-1])


def _is_hidden(present: Path, saved: Path) -> bool:
    try:
        new, old = present.lstat(), saved.lstat()
        skipped = (new.st_size, new.st_mtime_ns) == (old.st_size, old.st_mtime_ns)
        return skipped and new.st_ctime_ns != old.st_ctime_ns and not filecmp.cmp(present, saved, shallow=False)
    except OSError as error:
        return not isinstance(error, FileNotFoundError | NotADirectoryError)


def save_filesystem(
    restic: Restic, tags: Sequence[str], name: str, snapshot: str, parent: tuple[str, float] | None
) -> dict[str, Any]:
    """Save a file system, from a temporary snapshot of this name unless it is empty."""
    tags = [*tags, f"began={time.time():.0f}"]
    with _mounted(name, snapshot) as directory:
        base = f"--parent={parent[0]}" if parent and not _hides_changes(restic, directory, *parent) else "--force"
        try:
            return restic.backup(tags, "--ignore-inode", base, FILES, within=directory, watch=report_status)
        except ResticError as error:
            if snapshot or "no such file" not in error.log:
                raise
            report(done=0)  # A file was deleted while it was read.
            return restic.backup(tags, "--ignore-inode", base, FILES, within=directory, watch=report_status)


def restore_filesystem(restic: Restic, name: str, snapshot: str) -> None:
    with _mounted(name) as directory:
        restic.run("restore", "--no-lock", "--quiet", f"--target={directory}", snapshot)
        subprocess.run(["sync", "-f", directory / FILES], timeout=STALL, check=True)


TASKS = (save_filesystem, restore_filesystem)
