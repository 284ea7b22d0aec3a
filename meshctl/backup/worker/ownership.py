"""Give the files that root has written in a repository to the user who owns it, such as that of a rest-server."""

import os
import stat
from contextlib import suppress
from pathlib import Path


def return_to_owner(location: str) -> None:
    """Do nothing for a remote repository. No link is followed, because that user can create one."""
    if os.geteuid() or not location.startswith("/"):
        return
    owner = Path(location, "config").stat()
    if not owner.st_uid:
        return
    # With "/.", the kernel resolves a link in `location`. Unlike `Path.resolve`, it honours a share's `nosymfollow`.
    for _, directories, files, parent in os.fwalk(f"{location}/."):
        for name in (*directories, *files):
            # Another restic may have deleted its lock. An NFS server that refuses root has not let it write this file.
            with suppress(FileNotFoundError, PermissionError):
                if _was_written_by_root(os.stat(name, dir_fd=parent, follow_symlinks=False)):
                    os.chown(name, owner.st_uid, owner.st_gid, dir_fd=parent, follow_symlinks=False)


def _was_written_by_root(file: os.stat_result) -> bool:
    """Recognise restic's own directories and files. A file with a second name may be one from elsewhere."""
    is_plain = stat.S_ISDIR(file.st_mode) or (stat.S_ISREG(file.st_mode) and file.st_nlink == 1)
    return is_plain and file.st_uid == 0
