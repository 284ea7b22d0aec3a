"""Read the files of an ext2, ext3 or ext4 file system through a confined debugfs, without mounting it.

A hostile file system may have taken debugfs over, so none of its answers is used as a path on this machine.
"""

import io
import re
import secrets
import stat
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import IO, Any, cast

from . import sandbox
from .events import CHUNK, TaskError

ROOT = 2
"""The inode of the root directory."""
_TYPES = {b"regular": stat.S_IFREG, b"directory": stat.S_IFDIR, b"symlink": stat.S_IFLNK}
_INODE = re.compile(
    rb"Inode: \d+ +Type: (?P<type>[\w ]+?) +Mode: +(?P<mode>[0-7]+).*?Size: (?P<size>\d+)\n.*?"
    rb"mtime: 0x(?P<seconds>[0-9a-f]{8})(?::(?P<extra>[0-9a-f]{8}))?",
    re.DOTALL,
)
_ENTRY = re.compile(rb"/(\d+)/\d+/-?\d+/-?\d+/([^/\0]*)/\d*/\n")
_LONGEST_ANSWER = 1 << 30


@dataclass(frozen=True)
class Inode:
    """`kind` is one of the types of `stat`, or 0 for a device, a socket or a FIFO. `target` is that of a link."""

    number: int
    kind: int
    mode: int
    size: int
    mtime: int
    target: str = ""


class Reader:
    """A running debugfs. It echoes each command and each comment, so a random comment marks the end of an answer."""

    def __init__(self, process: "subprocess.Popen[bytes]", errors: IO[bytes]) -> None:
        self._input, self._output = cast("IO[bytes]", process.stdin), cast("io.BufferedReader", process.stdout)
        self._errors = errors
        self._end = f"# {secrets.token_hex(16)}\n".encode()

    def _chunks(self, command: str) -> Iterator[bytes]:
        """Yield the answer to a command. Raises TaskError after it if debugfs has complained."""
        self._input.write(f"{command}\n".encode() + self._end)
        self._input.flush()
        self._output.readline(CHUNK)
        rest = b""
        while not rest.endswith(self._end):
            if not (data := self._output.read1(CHUNK)):
                raise TaskError(f"debugfs has ended: {self._complaints()}")
            rest += data
            yield rest[: -len(self._end)]
            rest = rest[-len(self._end) :]
        if complaints := self._complaints():
            raise TaskError(f"the file system is damaged: {complaints}")

    def _complaints(self) -> str:
        self._errors.seek(0)
        lines = self._errors.read(CHUNK).decode(errors="replace").splitlines()
        return " / ".join(line for line in lines[1:] if "catastrophic mode" not in line)[:400]  # Line 1 is the version.

    def _ask(self, command: str) -> bytes:
        answer = bytearray()
        for chunk in self._chunks(command):
            answer += chunk
            if len(answer) > _LONGEST_ANSWER:
                raise TaskError(f"the file system is damaged: the answer to `{command}` has no end")
        return bytes(answer)

    def inode(self, number: int) -> Inode:
        answer = self._ask(f"stat <{number}>")
        if not (found := _INODE.match(answer)):
            raise TaskError(f"the file system is damaged: debugfs does not describe the inode {number}")
        kind, size = _TYPES.get(found["type"], 0), int(found["size"])
        seconds = int.from_bytes(bytes.fromhex(found["seconds"].decode()), "big", signed=True)
        epoch = int(found["extra"] or b"0", 16) & 3  # These two bits extend the seconds beyond 2038.
        target = self._target(number, size, answer) if kind == stat.S_IFLNK else b""
        mode = int(found["mode"], 8) & 0o777
        return Inode(number, kind, mode, size, seconds + (epoch << 32), target.decode(errors="surrogateescape"))

    def _target(self, number: int, size: int, description: bytes) -> bytes:
        """Return the target of a link. A short one is in the inode, and ends its description."""
        if description[: -size - 2].endswith(b'Fast link dest: "'):
            return description[-size - 2 : -2]
        return self._ask(f"cat <{number}>")[:size]

    def entries(self, directory: int) -> dict[str, int]:
        """Return the inodes in a directory by their names, none of which has a slash."""
        answer = self._ask(f"ls -p <{directory}>")
        if _ENTRY.sub(b"", answer).strip():
            raise TaskError(f"the file system is damaged: the directory in the inode {directory} has an invalid name")
        found = {name.decode(errors="surrogateescape"): int(number) for number, name in _ENTRY.findall(answer)}
        return {name: number for name, number in found.items() if number and name not in {"", ".", ".."}}

    def open(self, inode: Inode) -> IO[bytes]:
        """Return the content of a regular file, which must be closed before the next request."""
        return io.BufferedReader(_Content(self._chunks(f"cat <{inode.number}>"), inode.size))


class _Content(io.RawIOBase):
    """The first `size` bytes of an answer. For data in the inode itself, debugfs prints all the room that it has."""

    def __init__(self, chunks: Iterator[bytes], size: int) -> None:
        self._chunks, self._left, self._chunk = chunks, size, io.BytesIO()

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        while not (count := self._chunk.readinto(buffer)) and (chunk := next(self._chunks, None)) is not None:
            self._chunk = io.BytesIO(chunk[: self._left])
            self._left -= min(self._left, len(chunk))
        return count

    def close(self) -> None:
        """Read the end of the answer, which may bring a complaint."""
        super().close()
        for _ in self._chunks:
            continue


@contextmanager
def reading(partition: IO[bytes]) -> Iterator[Reader]:
    """Yield a reader. With -c, debugfs does not read the bitmaps, which are spread over the whole disk."""
    argv, pipe = ["debugfs", "-c", "-f", "-", sandbox.path_of(partition)], subprocess.PIPE
    with (
        tempfile.TemporaryFile("a+b", buffering=0) as errors,
        sandbox.start(argv, partition, stdin=pipe, stdout=pipe, stderr=errors) as process,
    ):
        try:
            yield Reader(process, errors)
        finally:
            process.kill()
