"""Repair the files of a repository in a directory that restic itself can neither read nor write.

Nothing is deleted. A bad file gets a suffix, with which restic ignores it.
"""

import base64
import hashlib
import os
import re
import tempfile
import time
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import Path

from .events import TaskError
from .ownership import return_to_owner
from .restic import Restic, ResticError

_ID = re.compile(r"[0-9a-f]{64}")


def _root(restic: Restic) -> Path:
    return Path(restic.environment["RESTIC_REPOSITORY"])


def _named_by_checksum(directory: Path, prefix: str = "") -> Iterator[Path]:
    return (file for file in sorted(directory.glob(f"{prefix}*")) if _ID.fullmatch(file.name))


def checksum(file: Path) -> str | None:
    """Return the SHA-256 of a file, or None if the disk cannot read it. A lack of permission is no damage."""
    try:
        with file.open("rb") as stream:
            return hashlib.sha256(stream.read()).hexdigest()
    except PermissionError:
        raise TaskError(f"{file} may not be read; correct its owner and its mode") from None
    except OSError:
        return None


def set_aside(path: Path) -> str:
    """Rename a file or a directory, and return its new path."""
    return str(path.rename(f"{path}.damaged-{time.time_ns()}"))


def set_aside_unreadable_packs(restic: Restic, packs: Sequence[str]) -> list[str]:
    """Set aside those of the packs that cannot be read, because `restic repair packs` gives up at such a file."""
    files = [file for pack in packs for file in _named_by_checksum(_root(restic) / "data" / pack[:2], pack)]
    return [set_aside(file) for file in files if checksum(file) is None]


def set_aside_store(restic: Restic, directory: str) -> list[str]:
    store = _root(restic) / directory
    return [set_aside(store)] if store.exists() else []


def _create(root: Path, files: Mapping[str, str], owner: os.stat_result) -> None:
    (root / "keys").mkdir(exist_ok=True)
    for path, content in files.items():
        with (root / path).open("xb") as file:
            if os.geteuid() == 0 and os.fstat(file.fileno()).st_uid != owner.st_uid:
                os.fchown(file.fileno(), owner.st_uid, owner.st_gid)
            file.write(base64.b64decode(content))
            file.flush()
            os.fsync(file.fileno())


def _fits(restic: Restic, files: Mapping[str, str]) -> bool:
    """Return whether the files decrypt an index of the repository, which proves that they belong to it."""
    index = _root(restic) / "index"
    with tempfile.TemporaryDirectory() as directory:
        _create(Path(directory), files, Path(directory).stat())
        Path(directory, "index").symlink_to(index)
        trial = replace(restic, environment=restic.environment | {"RESTIC_REPOSITORY": directory})
        for file in _named_by_checksum(index):
            if checksum(file) == file.name:
                try:
                    trial.run("cat", "--no-lock", "--no-cache", "index", file.name)
                except ResticError:
                    return False
                return True
    return False


def put_back_key_files(restic: Restic, files: Mapping[str, str]) -> bool:
    """Write `config` and a key file. Return False, and change nothing, if they belong to another repository."""
    if not _fits(restic, files):
        return False
    root = _root(restic)
    damaged = {file for file in _named_by_checksum(root / "keys") if checksum(file) != file.name}
    for file in damaged | {root / path for path in files}:
        if os.path.lexists(file):
            set_aside(file)
    _create(root, files, (root / "index").stat())
    give_to_owner(restic)
    return True


def give_to_owner(restic: Restic) -> None:
    return_to_owner(str(_root(restic)))


TASKS = (set_aside_unreadable_packs, set_aside_store, put_back_key_files, give_to_owner)
