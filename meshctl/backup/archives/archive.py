"""Write and read backup archives, which are encrypted tar files whose last member is a manifest.

Data is encrypted as it is written, so no unencrypted data reaches the disk. The age encryption format detects
modification and truncation. The manifest lists every file with its checksum, so that missing or changed files are
detected as well.
"""

import asyncio
import hashlib
import io
import json
import os
import tarfile
import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import asdict, dataclass, field
from functools import partial
from typing import IO, Any, Self

from meshctl.backup.archives.offsite import Location, reading, size_of, writing
from meshctl.backup.envelope import DamagedError, Envelope
from meshctl.contract.backup import Piece
from meshctl.errors import MeshctlError, UsageError

MANIFEST = "MANIFEST.json"
_BLOCK = 512
_COMPRESSED = ".gz"


@dataclass(frozen=True, slots=True)
class Member:
    """A file in the archive."""

    name: str
    size: int
    sha256: str


@dataclass(frozen=True, slots=True)
class Contents:
    """The manifest of an archive. `missing` lists the data that could not be backed up, with the reasons."""

    cluster: str
    at: str
    by: str
    members: tuple[Member, ...]
    missing: tuple[str, ...] = ()
    stamp: str = ""
    """The timestamp that identifies an archive with volumes in its series (`meshctl/backup/archives/series.py`)."""
    base: str = ""
    left_out: tuple[str, ...] = ()
    """The cluster data that this kind of backup deliberately omits."""

    def encode(self) -> bytes:
        """Return the manifest as JSON, to be stored as the last member of the archive."""
        return json.dumps({"schema": "meshctl/backup-archive/1", **asdict(self)}, indent=1).encode()


@dataclass
class Archive:
    """An archive being written. `async with` creates a temporary file next to `path`, and `finish` renames it."""

    path: Location
    envelope: Envelope
    members: list[Member] = field(default_factory=list)
    left_out: list[str] = field(default_factory=list)
    one_stream: asyncio.Lock = field(default_factory=asyncio.Lock)
    """The lock that lets only one data stream at a time write to the archive, so that its chunks stay together.

    See `meshctl/backup/archives/streams.py`.
    """
    _adding: asyncio.Lock = field(default_factory=asyncio.Lock)
    _failure: MeshctlError | None = None

    async def __aenter__(self) -> Self:
        self._draft = self.path.with_name(f".{self.path.name}.{os.getpid()}")
        opened = ExitStack()
        try:
            sealed = opened.enter_context(writing(self._draft))
        except OSError as error:
            raise UsageError(
                f"{self.path} can't be written: {error.strerror}", advice="Choose a different path for --out."
            ) from error
        source, sink = os.pipe2(os.O_CLOEXEC)
        self._plain = os.fdopen(sink, "wb", buffering=0)
        self._thread = threading.Thread(target=self._seal, args=(source, sealed, opened), daemon=True)
        self._thread.start()
        return self

    async def __aexit__(self, *_: object) -> None:
        if not self._plain.closed:
            self._plain.close()
        await asyncio.to_thread(self._thread.join)
        await asyncio.to_thread(self._draft.unlink, missing_ok=True)

    def _seal(self, source: int, sealed: IO[bytes], opened: ExitStack) -> None:
        try:
            with os.fdopen(source, "rb") as plain, opened:
                self.envelope.encrypt(plain, sealed)
        except MeshctlError as error:
            self._failure = error
        except OSError as error:  # flushing the remaining data failed when the file was closed
            self._failure = MeshctlError(
                f"the archive can't be written: {error}", advice="Check whether the disk is full."
            )

    async def add(self, piece: Piece) -> None:
        """Stream one file into the archive.

        Raises MeshctlError if the archive cannot be written or the file is incomplete. Nothing can be added after an
        incomplete file, because its tar header already declares the full size.
        """
        async with self._adding:
            await self._write(_tar_header(piece.name, piece.size))
            digest, size = hashlib.sha256(), 0
            try:
                async for chunk in piece.chunks:
                    digest.update(chunk)
                    size += len(chunk)
                    await self._write(chunk)
            finally:
                if size != piece.size and not self._failure:
                    self._failure = MeshctlError(
                        f"{piece.name} should have {piece.size} bytes, but {size} were received"
                    )
            await self._write(bytes(-size % _BLOCK))
            self.members.append(Member(piece.name, size, digest.hexdigest()))

    async def _write(self, data: bytes) -> None:
        if self._failure:
            raise self._failure
        try:
            await asyncio.to_thread(_write_all, self._plain, data)
        except OSError:
            await asyncio.to_thread(self._thread.join)
            raise self._failure or MeshctlError("the archive can't be written") from None

    async def finish(self, contents: Contents) -> int:
        """Write the manifest, rename the archive to its final name, and return its size.

        Raises MeshctlError if the archive could not be written.
        """
        encoded = contents.encode()
        padding = bytes(-len(encoded) % _BLOCK + 2 * _BLOCK)
        await self._write(_tar_header(MANIFEST, len(encoded)) + encoded + padding)
        self._plain.close()
        await asyncio.to_thread(self._thread.join)
        if self._failure:
            raise self._failure
        return await asyncio.to_thread(self._rename_draft)

    def _rename_draft(self) -> int:
        size = size_of(self._draft)
        self._draft.replace(self.path)  # type: ignore[arg-type]  # both are local or both are remote
        return size


def _tar_header(name: str, size: int) -> bytes:
    info = tarfile.TarInfo(name)
    info.size, info.mode = size, 0o600
    return info.tobuf(tarfile.GNU_FORMAT)


def _write_all(stream: IO[bytes], data: bytes) -> None:
    view = memoryview(data)
    while view:
        view = view[stream.write(view) :]


def inspect(path: Location, envelope: Envelope, files: dict[str, bytes] | None = None) -> Contents:
    """Read a whole archive, verify it against its manifest, and return the manifest.

    If `files` is given, it receives the content of all uncompressed members. Raises UsageError if the archive cannot be
    read, SecretsError if it cannot be decrypted, and DamagedError if it is damaged.
    """
    with _decrypted_stream(path, envelope) as plain:
        try:
            seen, listed = _walk(plain, files)
        except tarfile.TarError as error:
            raise DamagedError(f"{path} is damaged: {error}", advice="Use a different archive.") from error
    if listed is None:
        raise DamagedError(f"{path} has no {MANIFEST}: it is not a meshctl backup, or it is truncated")
    contents = parse_manifest(path, listed)
    if tuple(seen) != contents.members:
        wrong = sorted({one.name for one in set(seen) ^ set(contents.members)})
        raise DamagedError(
            f"{path} does not match its manifest: {', '.join(wrong[:5])}", advice="Use a different archive."
        )
    return contents


def compressed_members(path: Location, envelope: Envelope) -> Iterator[tuple[str, bytes]]:
    """Yield the name and content of each compressed member of an archive. Raises the same errors as `inspect`."""
    with _decrypted_stream(path, envelope) as plain:
        try:
            with tarfile.open(fileobj=plain, mode="r|") as tar:
                for info in tar:
                    if info.name.endswith(_COMPRESSED) and (file := tar.extractfile(info)):
                        yield info.name, file.read()
        except tarfile.TarError as error:
            raise DamagedError(f"{path} is damaged: {error}", advice="Use a different archive.") from error
        plain.read()


def _walk(plain: IO[bytes], files: dict[str, bytes] | None) -> tuple[list[Member], bytes | None]:
    seen, listed = [], None
    with tarfile.open(fileobj=plain, mode="r|") as tar:
        for info in tar:
            file = tar.extractfile(info)
            if file is None:
                continue
            if info.name == MANIFEST:
                listed = file.read()
                continue
            if files is not None and not info.name.endswith(_COMPRESSED):
                files[info.name] = file.read()
                file = io.BytesIO(files[info.name])
            seen.append(Member(info.name, info.size, hashlib.file_digest(file, "sha256").hexdigest()))  # type: ignore[call-overload]
    while plain.read(1 << 20):  # age detects a truncated file only at the end
        pass
    return seen, listed


def parse_manifest(path: Location | str, listed: bytes) -> Contents:
    try:
        manifest: dict[str, Any] = json.loads(listed)
        members = tuple(Member(one["name"], one["size"], one["sha256"]) for one in manifest["members"])
        later = (manifest.get("stamp", ""), manifest.get("base", ""), tuple(manifest.get("left_out", ())))
        return Contents(
            manifest["cluster"], manifest["at"], manifest["by"], members, tuple(manifest["missing"]), *later
        )
    except (ValueError, KeyError, TypeError) as error:
        raise DamagedError(f"{path} has a {MANIFEST} that can't be read: {error!r}") from error


@contextmanager
def _decrypted_stream(path: Location, envelope: Envelope) -> Iterator[IO[bytes]]:
    """Yield the decrypted content of an archive as a stream. A background thread does the decryption.

    If decryption fails, the caller may also report damaged data. The decryption error is then raised, because it is
    more specific.
    """
    failures: list[MeshctlError] = []
    opened = ExitStack()
    try:
        size_of(path)  # rclone prints nothing for a missing file on S3, and all files for a directory
        sealed = opened.enter_context(reading(path))
    except OSError as error:
        raise UsageError(f"{path} can't be read: {error.strerror}") from error
    source, sink = os.pipe2(os.O_CLOEXEC)
    decrypt = partial(envelope.decrypt, sealed, what=str(path))
    thread = threading.Thread(target=_decrypt, args=(decrypt, opened, sink, failures.append), daemon=True)
    thread.start()
    damage: DamagedError | None = None
    with os.fdopen(source, "rb") as plain:
        try:
            yield plain
        except DamagedError as found:
            damage = found
    thread.join()
    if failures:
        raise failures[0]
    if damage:
        raise damage


def _decrypt(
    decrypt: Callable[[IO[bytes]], None], opened: ExitStack, sink: int, fail: Callable[[MeshctlError], None]
) -> None:
    try:
        with os.fdopen(sink, "wb") as plain, opened:
            decrypt(plain)
    except MeshctlError as error:
        fail(error)
    except BrokenPipeError:  # the reader stopped early
        return
