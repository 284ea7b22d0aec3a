"""Access backup archives on S3, SFTP or any other rclone remote through an interface like `pathlib.Path`."""

import json
import os
import re
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from fnmatch import fnmatch
from pathlib import Path
from typing import IO, Self, cast

from meshctl.errors import MeshctlError, UsageError
from meshctl.topology.rclone_remotes import Remotes
from meshctl.topology.values import REMOTE

PREFIX = "rclone:"

_NOT_FOUND = (3, 4)
"""The exit codes of rclone for a missing directory (3) and a missing file (4)."""
_DEFAULTS = {
    # An S3 upload has at most 10,000 parts. rclone's default of 5 MiB allows 48 GiB, and 128 MiB allows 1.2 TiB.
    "RCLONE_S3_CHUNK_SIZE": "128M",
    "RCLONE_S3_UPLOAD_CONCURRENCY": "2",
    # If a remote cannot stream, rclone first writes the whole file here. On Debian 13, /tmp is in memory.
    "TMPDIR": "/var/tmp",  # noqa: S108  (rclone creates the file safely)
}


class RemoteError(MeshctlError):
    """An rclone command failed."""


@dataclass(frozen=True, slots=True, order=True)
class RemotePath:
    """A path on an rclone remote (`REMOTE:PATH`). Methods that access the remote raise RemoteError on failure."""

    remote: str
    path: str
    config: str = ""
    """The path of rclone's configuration file, or "" for the default."""
    known_hosts: str = ""
    """The path of a file with the host keys of SFTP servers, or "" for the one that the configuration names."""

    def __str__(self) -> str:
        return f"{PREFIX}{self._target}"

    def __truediv__(self, name: str) -> Self:
        return replace(self, path=os.path.join(self.path, name))  # noqa: PTH118  (a path of the remote)

    @property
    def _target(self) -> str:
        return f"{self.remote}:{self.path}"

    @property
    def name(self) -> str:
        """The last part of the path."""
        return os.path.split(self.path)[1]

    @property
    def parent(self) -> Self:
        """The directory that contains this path."""
        return replace(self, path=os.path.split(self.path)[0])

    def with_name(self, name: str) -> Self:
        """Return another file in the same directory."""
        return self.parent / name

    def configured_remotes(self) -> Remotes:
        """Return all remotes of rclone's configuration, with their secrets."""
        return dict(json.loads(self._run("config", "dump")))

    def glob(self, pattern: str) -> list[Self]:
        """Return the matching files of this directory."""
        return [self / name for name in self.sizes() if fnmatch(name, pattern)]

    def sizes(self) -> dict[str, int]:
        """Return the size of each file in this directory. The result is empty if the directory does not exist."""
        listing = self._run("lsjson", "--files-only", "--no-modtime", "--no-mimetype", self._target, ok=_NOT_FOUND)
        return {entry["Name"]: entry["Size"] for entry in json.loads(listing or b"[]")}

    def exists(self) -> bool:
        """Return whether a file exists at this path."""
        return self.name in self.parent.sizes()

    def mkdir(self, *, mode: int = 0o700, exist_ok: bool = True) -> None:
        """Create the directory and its parents. `mode` is ignored, because the remote sets the permissions."""
        del mode, exist_ok
        self._run("mkdir", self._target)

    def read_bytes(self) -> bytes:
        """Return the content of a small file."""
        return self._run("cat", self._target)

    def write_text(self, text: str) -> None:
        """Write a small file."""
        with self.piped("rcat") as stream:
            stream.write(text.encode())

    def replace(self, target: "Location") -> None:
        """Rename the file."""
        self._run("moveto", self._target, str(target).removeprefix(PREFIX))

    def unlink(self, *, missing_ok: bool = False) -> None:
        """Delete the file."""
        if not missing_ok or self.exists():
            self._run("deletefile", self._target)

    @contextmanager
    def piped(self, verb: str) -> Iterator[IO[bytes]]:
        """Yield the output stream of `rclone cat` or the input stream of `rclone rcat`.

        If rclone fails, its error replaces any exception that the `with` block has raised.
        """
        with tempfile.TemporaryFile() as errors, self._start(verb, self._target, errors=errors) as process:
            stream = cast("IO[bytes]", process.stdin if verb == "rcat" else process.stdout)
            try:
                yield stream
            finally:
                abandoned = verb == "cat" and bool(stream.read(1))
                if abandoned:
                    process.kill()
                with suppress(BrokenPipeError):  # rclone's exit code reports the cause
                    stream.close()
                if process.wait() and not abandoned:
                    raise self._failure(verb, errors)

    def _run(self, *words: str, ok: tuple[int, ...] = ()) -> bytes:
        with tempfile.TemporaryFile() as errors, self._start(*words, errors=errors) as process:
            output, _ = process.communicate()
            if process.returncode not in {0, *ok}:
                raise self._failure(words[0], errors)
        return b"" if process.returncode else output

    def _start(self, *words: str, errors: IO[bytes]) -> "subprocess.Popen[bytes]":
        environment = {**_DEFAULTS, **({"RCLONE_CONFIG": self.config} if self.config else {}), **os.environ}
        if self.known_hosts:
            environment["RCLONE_SFTP_KNOWN_HOSTS_FILE"] = self.known_hosts
        argv, pipe = ["rclone", "--quiet", "--ask-password=false", *words], subprocess.PIPE
        try:
            return subprocess.Popen(argv, stdin=pipe, stdout=pipe, stderr=errors, env=environment)
        except FileNotFoundError:
            raise RemoteError(
                f"{self} needs rclone, which is not installed", advice="Install it: apt-get install rclone"
            ) from None

    def _failure(self, verb: str, errors: IO[bytes]) -> RemoteError:
        errors.seek(0)
        message = re.split(r"(?m)^\d{4}/\S+ \S+ ", errors.read().decode(errors="replace"))[-1]
        config = f"--config {self.config} " if self.config else ""
        advice = f"`rclone {config}lsd {self.remote}:` shows whether the remote is configured and reachable."
        return RemoteError(f"rclone {verb} {self._target} failed: {' '.join(message.split())}", advice=advice)


Location = Path | RemotePath


def location(text: str, config: str = "", known_hosts: str = "") -> Location:
    """Return a remote path for `rclone:REMOTE:PATH`, and a local path for any other text.

    Raises UsageError if a remote path is malformed.
    """
    if not text.startswith(PREFIX):
        return Path(text)
    if not re.fullmatch(REMOTE, text):
        advice = "Create the remote with `rclone config`, so that no password appears on the command line."
        raise UsageError("a remote must be written as rclone:REMOTE:PATH, as in rclone:nas:backups", advice=advice)
    _, remote, path = text.split(":", 2)
    return RemotePath(remote, path.rstrip("/") or path, config, known_hosts)


def size_of(file: Location) -> int:
    """Return the size of a file. Raises OSError if the file does not exist."""
    if isinstance(file, Path):
        return file.stat().st_size
    if (size := file.parent.sizes().get(file.name)) is None:
        raise FileNotFoundError(0, "No such file")
    return size


@contextmanager
def reading(file: Location) -> Iterator[IO[bytes]]:
    """Yield the content of a file as a stream."""
    with file.open("rb") if isinstance(file, Path) else file.piped("cat") as stream:
        yield stream


@contextmanager
def writing(file: Location) -> Iterator[IO[bytes]]:
    """Yield a stream that writes to a file. The data is safely stored when the block exits without an error."""
    if isinstance(file, RemotePath):
        with file.piped("rcat") as stream:
            yield stream
        return
    with open(file, "wb", opener=lambda path, flags: os.open(path, flags, 0o600)) as local:
        yield local
        local.flush()
        os.fsync(local.fileno())
