"""Find and walk the files of a guest's file system by their inodes."""

import stat
from collections.abc import Iterator

from .debugfs import Inode, Reader
from .events import TaskError

LINKS = 40
"""The most symbolic links that one path may follow, as in Linux."""


def resolve(reader: Reader, root: Inode, path: str) -> Inode | None:
    """Follow a path and its symbolic links as the guest would, for which `root` is the root directory."""
    trail, pending, links = [root], path.split("/")[::-1], 0
    while pending:
        name = pending.pop()
        if name in {"", "."}:
            continue
        if name == "..":
            trail = trail[:-1] or [root]
            continue
        number = reader.entries(trail[-1].number).get(name) if trail[-1].kind == stat.S_IFDIR else None
        if number is None or links == LINKS:
            return None
        inode = reader.inode(number)
        if inode.kind == stat.S_IFLNK:
            links += 1
            trail = [root] if inode.target.startswith("/") else trail
            pending += inode.target.split("/")[::-1]
        else:
            trail.append(inode)
    return trail[-1]


def walk(reader: Reader, top: Inode, depth: int) -> Iterator[tuple[str, Inode]]:
    """Yield `top` under the name `.`, and what is below it down to a depth, which is unlimited if it is negative."""
    pending, directories = [(".", top.number, depth)], set()
    while pending:
        name, number, levels = pending.pop()
        yield name, (inode := reader.inode(number))
        if inode.kind == stat.S_IFDIR and levels:
            if number in directories:
                raise TaskError(f"the file system is damaged: the directory {name} has two names")
            directories.add(number)
            children = sorted(reader.entries(number).items(), reverse=True)
            pending += [(f"{name}/{child}", own, levels - 1) for child, own in children]
