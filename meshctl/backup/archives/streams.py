"""Store the output of a command in a backup archive, and replay it as the input of another command.

DIRECTORY/000000.part.gz …    one gzip stream, split into parts
DIRECTORY/removed             the NUL-terminated names that were deleted since the base archive
DIRECTORY/stream.json         the timestamp of the base archive; this file is written last
"""

import json
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from contextlib import aclosing
from dataclasses import dataclass

from meshctl.contract.backup import Piece, Saved, output, piece
from meshctl.errors import UsageError
from meshctl.host.base import Host

LISTINGS = "/var/cache/meshctl-backup"
"""The directory on a host that records which files existed at each of the last two backups.

An incremental backup compares the files with such a listing. If the listing is missing, all files are saved again.
"""

_INDEX, _REMOVED = "stream.json", "removed"
WHOLE = (_INDEX, json.dumps({"base": ""}).encode())
"""The name and content of the index of a stream that has no base."""
_PART = 16 << 20
_PREPARE = 'umask 077; mkdir -p "$1" && find "$1" -type f ! -name "$2" -delete && if [ -f "$1/$2" ]; then echo yes; fi'


@dataclass(frozen=True, slots=True)
class Stream:
    """The data stream that an archive stores under one directory name."""

    directory: str
    removed: bytes
    chunks: AsyncIterator[bytes]

    async def with_removed(self) -> AsyncIterator[bytes]:
        """Yield the list of deleted file names, preceded by a line with its size in bytes, and then the data."""
        yield b"%d\n%b" % (len(self.removed), self.removed)
        async for chunk in self.chunks:
            yield chunk


async def whole(host: Host, directory: str, argv: Sequence[str]) -> AsyncIterator[Piece]:
    """Save the complete output of a command that prints gzip data. Raises the same errors as `Host.receive`."""
    async for part in _parts(host, directory, argv):
        yield part
    yield _index(directory, "")


async def changes(host: Host, directory: str, argv: Sequence[str], stamp: str, base: str) -> AsyncIterator[Piece]:
    """Save the files that have changed since the archive with the timestamp `base`.

    Two arguments are appended to the command `argv`: the path of the base archive's file listing ("" if there is none)
    and the path NEW for the new listing. The command must print a tar.gz of the changed files, and write the names of
    the deleted files to `NEW.removed`.
    """
    listings = f"{LISTINGS}/{directory}"
    known = await host.safeguard(["sh", "-c", _PREPARE, "sh", listings, base or "none"])
    base, new = base if known and known.stdout else "", f"{listings}/new"
    async for part in _parts(host, directory, [*argv, f"{listings}/{base}" if base else "", new]):
        yield part
    yield await output(host, f"{directory}/{_REMOVED}", ["cat", f"{new}.removed"])
    yield _index(directory, base)
    await host.safeguard(["mv", new, f"{listings}/{stamp}"])


async def _parts(host: Host, directory: str, argv: Sequence[str]) -> AsyncIterator[Piece]:
    part, number = bytearray(), 0
    async with aclosing(host.receive(argv)) as chunks:
        async for chunk in chunks:
            part += chunk
            if len(part) >= _PART:
                yield piece(f"{directory}/{number:06}.part.gz", bytes(part))
                part, number = bytearray(), number + 1
    yield piece(f"{directory}/{number:06}.part.gz", bytes(part))


def _index(directory: str, base: str) -> Piece:
    return piece(f"{directory}/{_INDEX}", json.dumps({"base": base}).encode())


def directories(saved: Saved, prefix: str = "") -> list[str]:
    """Return the directory name of each complete stream in an archive, if that name begins with `prefix`."""
    ending = f"/{_INDEX}"
    return [name.removesuffix(ending) for name in saved.files if name.startswith(prefix) and name.endswith(ending)]


def removed(saved: Saved, directory: str) -> bytes:
    """Return the NUL-terminated names that were deleted since the base archive."""
    return saved.files.get(f"{directory}/{_REMOVED}", b"")


def first(chain: Sequence[Saved], directory: str) -> int:
    """Return the index of the newest archive in the chain that has a full copy of the stream.

    Raises UsageError if a required archive does not contain the stream.
    """
    for number in reversed(range(len(chain))):
        if (index := chain[number].files.get(f"{directory}/{_INDEX}")) is None:
            break
        if not json.loads(index)["base"]:
            return number
    raise UsageError(f"a base archive of this backup has no data for {directory}", advice="Use an older archive.")


async def replay(chain: Sequence[Saved], loaders: Mapping[str, Callable[[Stream], Awaitable[None]]]) -> None:
    """Pass the streams in a chain of archives to the callbacks in `loaders`, oldest archive first.

    `loaders` maps the directory name of a stream to its callback. Each archive is read only once.
    """
    firsts = {directory: first(chain, directory) for directory in loaders}
    for number, saved in enumerate(chain):
        if wanted := {directory for directory, one in firsts.items() if one <= number}:
            parts = _Parts(saved.parts())
            await parts.advance()
            while wanted and (directory := parts.directory):
                chunks = parts.of(directory)
                if directory in wanted:
                    wanted.remove(directory)
                    await loaders[directory](Stream(directory, removed(saved, directory), chunks))
                async for _ in chunks:  # skip the chunks that the loader did not read
                    continue


class _Parts:
    """A reader for the parts of all streams in an archive. The parts of different streams are never interleaved."""

    def __init__(self, files: AsyncIterator[tuple[str, bytes]]) -> None:
        self._parts = ((name.rpartition("/")[0], content) async for name, content in files if name.endswith(".part.gz"))
        self.directory, self._content = "", b""

    async def advance(self) -> None:
        try:  # Python 3.11 mishandles a tuple as the default of anext
            self.directory, self._content = await anext(self._parts)
        except StopAsyncIteration:
            self.directory, self._content = "", b""

    async def of(self, directory: str) -> AsyncIterator[bytes]:
        while self.directory == directory:
            yield self._content
            await self.advance()
