"""Save and restore a CephFS as ordinary files. A snapshot has them in its directory `files`."""

import subprocess
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

from . import mounts, skipped_files
from .events import report
from .plain import report_status
from .restic import STALL, Restic, ResticError
from .sampling import Share, Verdict

FILES = "files"


@contextmanager
def _mounted(name: str, snapshot: str = "") -> Iterator[Path]:
    """Yield a directory whose entry `files` is the file system, so that restic also saves the owner of its root."""
    options = (f"--client_fs={name}", "--client_acl_type=posix_acl", "--fuse_default_permissions=false")
    with mounts.mount_point() as source, mounts.mount_point() as parent, ExitStack() as stack:
        stack.enter_context(mounts.served(["ceph-fuse", "-f", *options, str(source)], source))
        shown = source / ".snap" / snapshot if snapshot else source
        directories = [shown, parent / FILES] if snapshot else [parent / FILES]
        for directory in directories:
            if directory.exists():
                directory.rmdir()
            directory.mkdir()
            stack.callback(directory.rmdir)
        subprocess.run(["mount", "--bind", shown, parent / FILES], timeout=STALL, check=True)
        stack.callback(lambda: subprocess.run(["umount", "-l", parent / FILES], timeout=STALL, check=True))
        yield parent


def save_files(
    restic: Restic, tags: Sequence[str], directory: Path, parent: str, share: Share | None
) -> dict[str, Any]:
    """Save the entry `files` of a directory. `stale` in the result says that earlier backups have old content."""
    verdict = skipped_files.judge(restic, directory, parent, share) if parent else Verdict.READ_ALL
    base = f"--parent={parent}" if verdict is Verdict.SKIP else "--force"
    try:
        saved = restic.backup(tags, "--ignore-inode", base, FILES, within=directory, watch=report_status)
    except ResticError as error:
        if "no such file" not in error.log:
            raise
        report(done=0)  # A file was deleted while it was read.
        saved = restic.backup(tags, "--ignore-inode", base, FILES, within=directory, watch=report_status)
    return saved | {"stale": verdict is Verdict.STALE}


def save_filesystem(
    restic: Restic, tags: Sequence[str], *, name: str, snapshot: str, parent: str, share: Share | None
) -> dict[str, Any]:
    """Save a file system, from a temporary snapshot of this name unless it is empty."""
    with _mounted(name, snapshot) as directory:
        return save_files(restic, tags, directory, parent, share)


def restore_filesystem(restic: Restic, name: str, snapshot: str) -> None:
    with _mounted(name) as directory:
        restic.run("restore", "--no-lock", "--quiet", f"--target={directory}", snapshot)
        subprocess.run(["sync", "-f", directory / FILES], timeout=STALL, check=True)


TASKS = (save_filesystem, restore_filesystem)
