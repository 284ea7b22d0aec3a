"""List a directory of a backup, or send a file, a directory or a disk to the controller."""

import os
import posixpath
import shutil
import stat
import tarfile
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import IO, Any, cast

from . import buckets, cephfs, debugfs, ext4, guest_files
from .changes import SEGMENT
from .events import CHUNK, Output, TaskError, report
from .plain import STREAM
from .restic import Restic
from .segments import StoredDisk

_TYPES = {stat.S_IFREG: tarfile.REGTYPE, stat.S_IFDIR: tarfile.DIRTYPE, stat.S_IFLNK: tarfile.SYMTYPE}

Entry = tuple[tarfile.TarInfo, Callable[[], IO[Any]]]
"""A file, directory or link, and the function that opens it. The requested one is called `.`, and comes first."""


def _resolve(root: Path, path: str) -> Path | None:
    """Follow symbolic links as the guest would, so that none leads to the files of this machine."""
    found, pending, links = root, path.split("/")[::-1], 0
    while pending and links < guest_files.LINKS:
        name = pending.pop()
        candidate = (found if found == root else found.parent) if name == ".." else found / name
        if candidate.is_symlink():
            target, links = str(candidate.readlink()), links + 1
            found = root if target.startswith("/") else found
            pending += target.split("/")[::-1]
        else:
            found = candidate
    return found if not pending and found.exists() else None


def _walk(path: Path, depth: int, name: str = ".") -> Iterator[Entry]:
    facts, info = path.lstat(), tarfile.TarInfo(name)
    if kind := _TYPES.get(stat.S_IFMT(facts.st_mode)):
        info.type, info.mode, info.mtime = kind, facts.st_mode & 0o777, facts.st_mtime
        info.size, info.linkname = facts.st_size * info.isreg(), str(path.readlink()) if info.issym() else ""
        yield info, partial(path.open, "rb")
        for child in sorted(path.iterdir()) if info.isdir() and depth else ():
            yield from _walk(child, depth - 1, f"{name}/{child.name}")


def _directory(name: str) -> Entry:
    info = tarfile.TarInfo(name)
    info.type, info.mode = tarfile.DIRTYPE, 0o700
    return info, partial(Path(os.devnull).open, "rb")


def _objects(data: Path, index: dict[str, Any], path: str) -> Iterator[Entry]:
    prefix = f"{path.rstrip('/')}/" if path.strip("/") else ""
    below = {f"./{key.removeprefix(prefix)}": key for key in sorted(index) if key.startswith(prefix) and key[-1] != "/"}
    names = {".": path} if path in index and not (below and path == prefix) else below
    if "." not in names and (below or not prefix):
        yield from map(_directory, sorted({".", *("/".join(name.split("/")[:-1][:2]) for name in below)}))
    for name, key in names.items():
        info = tarfile.TarInfo(name)
        info.size = index[key]["size"]
        yield info, partial((data / buckets.path_of(key)).open, "rb")


def _members(tar: tarfile.TarFile, path: str) -> Iterator[Entry]:
    for member in tar:
        if f"{member.name}/".startswith(f"{path}/"):
            source = tar.getmember(member.linkname) if member.islnk() else member
            info = tarfile.TarInfo(f".{member.name.removeprefix(path)}")
            info.type, info.mode, info.mtime = source.type, source.mode & 0o777, source.mtime
            info.size, info.linkname = source.size, source.linkname
            if info.type in _TYPES.values():
                yield info, partial(cast("Callable[..., IO[bytes]]", tar.extractfile), source)


def _deliver(entries: Iterator[Entry], *, listing: bool) -> list[dict[str, Any]] | None:
    """Return the rows of a listing, or send the content. Return None if there is no such file."""
    if (first := next(entries, None)) is None:
        return None
    if listing:
        return [_row(info) for info, _ in (entries if first[0].isdir() else [first]) if info.name.count("/") <= 1]
    if first[0].issym():
        raise TaskError(f"it is a link to {first[0].linkname}")
    report(directory=first[0].isdir())
    if first[0].isreg():
        _send_file(*first)
    else:
        _send_tar(entries)
    return []


def _send_file(info: tarfile.TarInfo, open_file: Callable[[], IO[Any]]) -> None:
    output = Output()
    with open_file() as file:
        shutil.copyfileobj(file, output, CHUNK)
    if output.offset != info.size:
        raise TaskError(f"Input/output error after {output.offset} of {info.size} bytes")


def _send_tar(entries: Iterator[Entry]) -> None:
    with tarfile.open(fileobj=cast("Any", Output()), mode="w|", bufsize=1 << 16) as tar:
        for info, open_file in entries:
            if info.isreg():
                with open_file() as file:
                    tar.addfile(info, file)
            else:
                tar.addfile(info)


def _row(info: tarfile.TarInfo) -> dict[str, Any]:
    kind = "directory" if info.isdir() else "link" if info.issym() else "file"
    return {"name": info.name[2:], "type": kind, "size": info.size, "time": int(info.mtime), "target": info.linkname}


def _from_directory(root: Path, path: str, *, listing: bool) -> Any:
    found = _resolve(root, path)
    return _deliver(_walk(found, 1 if listing else -1), listing=listing) if found else None


def _inodes(reader: debugfs.Reader, top: debugfs.Inode, depth: int) -> Iterator[Entry]:
    for name, inode in guest_files.walk(reader, top, depth):
        if kind := _TYPES.get(inode.kind):
            info = tarfile.TarInfo(name)
            info.type, info.mode, info.mtime, info.linkname = kind, inode.mode, inode.mtime, inode.target
            info.size = inode.size if info.isreg() else 0
            yield info, partial(reader.open, inode)


def _from_file_system(reader: debugfs.Reader, top: str, path: str, *, listing: bool) -> Any:
    root = guest_files.resolve(reader, reader.inode(debugfs.ROOT), top)
    found = root and guest_files.resolve(reader, root, path)
    return _deliver(_inodes(reader, found, 1 if listing else -1), listing=listing) if found else None


def _from_disk(disk: ext4.Blocks, top: str, path: str, *, listing: bool) -> Any:
    if not path:
        return _send_disk(disk)
    with ext4.partitions(disk) as partitions:
        if not partitions:
            raise TaskError("the disk has no ext2, ext3 or ext4 file system; omit the path to extract the whole disk")
        for partition in reversed(partitions):  # /boot usually precedes the root file system.
            with ext4.opened(partition) as reader:
                if (result := _from_file_system(reader, top, path, listing=listing)) is not None:
                    return result
    return None


def _send_disk(disk: ext4.Blocks) -> list[Any]:
    output = Output()
    report(directory=False)
    for number in sorted(disk.versions) if isinstance(disk, StoredDisk) else range(-(-disk.size // SEGMENT)):
        if (data := disk.read(number * SEGMENT, SEGMENT)) != bytes(len(data)):
            output.offset = number * SEGMENT
            output.write(data)
    output.offset = disk.size
    output.write(b"")
    return []


@dataclass
class _ExportedDisk:
    file: Path
    start: int
    size: int

    def read(self, offset: int, length: int) -> bytes:
        with self.file.open("rb") as stream:
            stream.seek(self.start + offset)
            return stream.read(max(0, min(length, self.size - offset)))


def _from_export(file: Path, top: str, path: str, *, listing: bool) -> Any:
    with tarfile.open(file) as tar:
        if top.endswith(".img"):
            disk = tar.getmember(top)
            return _from_disk(_ExportedDisk(file, disk.offset_data, disk.size), "", path, listing=listing)
        return _deliver(_members(tar, posixpath.normpath(top + path)), listing=listing)


def browse(restic: Restic, *, kind: str, snapshots: Sequence[str], top: str, path: str, listing: bool) -> Any:
    """Return the rows of a listing, [] after sending the content, or None. `top` is the guest's root in the data."""
    with restic.mounted() as root:
        last = root / snapshots[-1]
        if not last.exists():  # The file would otherwise seem never to have been saved.
            raise TaskError(f"the snapshot {last.name[:8]} is not found in the repository")
        if kind == "s3":
            return _deliver(_objects(root / snapshots[0], buckets.read_index(last), path), listing=listing)
        if kind == "cephfs":
            return _from_directory(last / cephfs.FILES, path, listing=listing)
        if kind == "exports":
            return _from_export(last / STREAM, top, path, listing=listing)
        return _from_disk(StoredDisk(last), top, path, listing=listing)


TASKS = (browse,)
