"""Decide whether restic may skip the files of a CephFS that have kept their size and modification time.

restic's own check of the ctime also compares the inode numbers, which differ in each snapshot of a CephFS. It is
therefore turned off, and these rules take its place:

* A file whose ctime or inode differs from the saved one is compared in full. That includes each file below a renamed
  directory, although the renaming has not touched it.
* Of all other files, a scheduled run compares a share.
"""

import glob
import json
import os
import re
import stat
from collections.abc import Iterable, Iterator, Mapping
from datetime import datetime
from pathlib import Path
from typing import Any

from .changes import SEGMENT
from .events import TaskError
from .restic import Restic
from .sampling import Share, Verdict, sampled_ranges

_INODE = (1 << 48) - 1
"""The bits that hold the inode number. ceph-fuse marks the snapshot in the others (`FINO_INO` in fuse_ll.cc)."""
_INVALID_BYTE = "\ufffd"
_TIME = re.compile(r"(?P<seconds>.{19})\.?(?P<fraction>\d*)(?P<zone>.*)")

Node = Mapping[str, Any]
"""A file in the output of `restic ls --json`."""
Ranges = Iterable[tuple[int, int]]


def _nanoseconds(text: str) -> int:
    if not (time := _TIME.fullmatch(text)):
        raise ValueError(f"{text} is not a time")
    seconds = datetime.fromisoformat(time["seconds"] + time["zone"].replace("Z", "+00:00")).timestamp()
    return int(seconds) * 10**9 + int(time["fraction"].ljust(9, "0"))


def would_be_skipped(present: os.stat_result, saved: Node) -> bool:
    return (present.st_size, present.st_mtime_ns) == (saved["size"], _nanoseconds(saved["mtime"]))


def is_untouched(present: os.stat_result, saved: Node) -> bool:
    """Return whether a path still leads to the saved file, in the same state. restic lists inodes since 0.16.1."""
    if "inode" in saved and present.st_ino & _INODE != saved["inode"] & _INODE:
        return False
    return present.st_ctime_ns == _nanoseconds(saved["ctime"])


def _paths_of(directory: Path, saved: Node) -> Iterable[Path]:
    """Return the paths that a saved file may have. JSON cannot represent the bytes of a name that is not UTF-8."""
    name = saved["path"].lstrip("/")
    if _INVALID_BYTE in name:
        return directory.glob(glob.escape(name).replace(_INVALID_BYTE, "?"))
    return [directory / name]


def _skipped_files(restic: Restic, directory: Path, parent: str) -> Iterator[tuple[Path, os.stat_result, Node]]:
    with restic.running("ls", "--no-lock", "--json", parent) as output:
        if not output.readline():  # The first line describes the snapshot. restic 0.14 exits with 0 without one.
            raise TaskError(f"the snapshot {parent[:8]} cannot be read")
        for saved in map(json.loads, output):
            if saved.get("type") != "file":
                continue
            for path in _paths_of(directory, saved):
                try:
                    present = path.lstat()
                except (FileNotFoundError, NotADirectoryError):
                    continue
                if stat.S_ISREG(present.st_mode) and would_be_skipped(present, saved):
                    yield path, present, saved


def _differs(present: Path, saved: Path, ranges: Ranges) -> bool:
    with saved.open("rb") as old:
        try:
            new = present.open("rb")
        except FileNotFoundError:  # The file has been deleted meanwhile.
            return False
        with new:
            for offset, length in ranges:
                new.seek(offset)
                old.seek(offset)
                if new.read(length) != old.read(length):
                    return True
    return False


def _judge(restic: Restic, directory: Path, parent: str, share: Share | None) -> Verdict:
    touched: list[tuple[Path, int]] = []
    sampled: list[tuple[Path, int, Ranges]] = []
    for path, present, saved in _skipped_files(restic, directory, parent):
        if not is_untouched(present, saved):
            touched.append((path, present.st_size))
        elif share and (ranges := list(sampled_ranges(saved["path"], present.st_size, share))):
            sampled.append((path, present.st_ctime_ns, ranges))
    if not (touched or sampled):
        return Verdict.SKIP
    with restic.mounted() as root:
        for path, size in touched:
            whole = ((offset, SEGMENT) for offset in range(0, size, SEGMENT))
            if _differs(path, root / parent / path.relative_to(directory), whole):
                return Verdict.READ_ALL
        for path, ctime, pieces in sampled:
            if _differs(path, root / parent / path.relative_to(directory), pieces):
                written_meanwhile = path.lstat().st_ctime_ns != ctime
                return Verdict.READ_ALL if written_meanwhile else Verdict.STALE
    return Verdict.SKIP


def judge(restic: Restic, directory: Path, parent: str, share: Share | None) -> Verdict:
    """Compare the files below a directory with the snapshot `parent`, which was written from that directory."""
    try:
        return _judge(restic, directory, parent, share)
    except (TaskError, OSError, ValueError):  # A damaged or pruned parent must not prevent a new backup.
        return Verdict.READ_ALL
