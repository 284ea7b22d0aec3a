"""The optional interface through which a role adds its data to a backup archive.

An archive contains only data that cannot be recreated, so it has no programs and no files rendered from the topology.
Any of the data may be secret. Do not pass it to a parser whose error messages quote the input.
"""

import base64
import binascii
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import zip_longest
from typing import ClassVar

from meshctl.contract.ability import Ability
from meshctl.contract.cluster import Cluster
from meshctl.errors import CommandError, HostError
from meshctl.host.base import Host
from meshctl.topology import Node

SECONDS = 60.0
"""The timeout in seconds for a command whose output is saved in the archive."""

CHUNK = 4 << 20
"""The number of bytes of a large file that are transferred at a time."""

_OUTPUT = '"$@" </dev/null | base64 -w0'
_FILES = (
    'for pattern; do for f in $pattern; do [ -f "$f" ] || continue; '
    'echo "$f"; base64 -w0 -- "$f" || exit; echo; done; done'
)
_NOISE = "?"
"""A placeholder for missing or unexpected output, chosen so that base64 decoding fails."""
_PART = 'dd if="$1" bs="$2" skip="$3" count=1 status=none | base64 -w0'


@dataclass(frozen=True, slots=True)
class Piece:
    """One file in a backup archive. `chunks` must yield exactly `size` bytes."""

    name: str
    """The file's path in the archive."""
    size: int
    chunks: AsyncIterator[bytes] = field(repr=False)


@dataclass(frozen=True, slots=True)
class Saved:
    """A backup archive that has been read and verified."""

    files: Mapping[str, bytes] = field(repr=False)
    """The content of each file in the archive, except for the large, compressed files."""
    parts: Callable[[], AsyncIterator[tuple[str, bytes]]]
    """Read the archive again and yield the content of the compressed files."""


@dataclass(frozen=True, slots=True)
class Lost:
    """The objects that exist in the backup archives but are missing from the cluster."""

    what: Sequence[str]
    """A human-readable description of each missing object."""
    restore: Callable[[Cluster], Awaitable[None]]
    """Recreate all missing objects without overwriting existing ones."""
    differences: Sequence[str] = ()
    """The differences that remain between the restored cluster and the original, each with its reason."""
    without_data: Sequence[str] = ()
    """The missing objects whose data is not in the archives. They are skipped or created empty."""


HISTORY, UNMANAGED = "history", "unmanaged"
"""The kinds of data that no backup can hold: earlier versions, and data that meshctl has no way to read."""


@dataclass(frozen=True, slots=True)
class Omission:
    """Data that a backup does not hold. It makes the backup incomplete, unless the owner has excluded it."""

    what: str
    kind: str
    """The value of `--without` that excludes the data."""
    guest: str = ""
    """The name that `--only` and `--exclude` have for the data, if it belongs to one guest."""
    users: Collection[str] = ()
    """The instances to which that guest is attached, if it is a volume."""
    size: int = 0
    """The number of bytes that the data would add to a full backup, if a backup can hold it."""


Data = Callable[[Cluster, str, str], AsyncIterator[Piece | Omission]]
"""A function that backs up one kind of data.

It receives the cluster, the timestamp of this archive, and the timestamp of the base archive of an incremental backup.
It yields the files for the archive, and an Omission for data that no backup can hold. If it cannot read other data, it
saves the rest and then raises an error.
"""


@dataclass(frozen=True, slots=True, kw_only=True)
class Backup(Ability):
    """The functions with which a role backs up and restores its data.

    The functions in the fields `shared` and `own` are read-only, and run while the cluster stays in service.
    """

    module: ClassVar[str] = "backup"

    shared: Callable[[Host, Cluster], AsyncIterator[Piece]] | None = None
    """Yield the role's cluster-wide data, which can be read through any host."""
    own: Callable[[Node, Host, Cluster], AsyncIterator[Piece]] | None = None
    """Yield the data that exists only on the given host."""
    standstill: Callable[[Cluster], AsyncIterator[Piece]] | None = None
    """Yield the data that can be copied only while a daemon is stopped.

    This function runs only on request, and restarts the daemons before it finishes.
    """
    volumes: Callable[[Cluster, str, str], AsyncIterator[Piece]] | None = None
    """Yield the instances' data, unless the operator asked for the configuration alone.

    The string arguments are the timestamp of this archive and, for an incremental backup, that of the base archive.
    """
    data: Mapping[str, Data] = field(default_factory=dict)
    """The additional kinds of data that are saved with the volumes, keyed by the name that `--without` accepts."""
    left_out: Callable[[Cluster, Collection[str]], Awaitable[list[Omission]]] | None = None
    """List the role's data that an archive omits, and give the size of each item.

    The second argument names the kinds of data in the archive: "volumes" and keys of `data`.
    """
    lost: Callable[[Cluster, Sequence[Saved], Sequence[str]], Awaitable[Lost]] | None = None
    """Find the archived objects that are missing from the cluster, without changing anything.

    The arguments are a chain of archives, oldest first, and any names that the operator selected.
    """
    set_aside: Callable[[Cluster, Sequence[Saved], Sequence[str]], Awaitable[Lost]] | None = None
    """Plan to rename the selected objects that exist, so that `lost` finds them missing. It has the same arguments."""


def piece(name: str, content: bytes) -> Piece:
    """Return an archive file for content that is already in memory."""

    async def whole() -> AsyncIterator[bytes]:
        yield content

    return Piece(name, len(content), whole())


async def output(host: Host, name: str, argv: Sequence[str], *, seconds: float = SECONDS) -> Piece:
    """Run a command and return its exact output as a file for the backup archive.

    Raises the same errors as `Host.query`. A CommandError shows `argv`, not the shell code that encodes the output.
    """
    try:
        result = await host.query(["bash", "-o", "pipefail", "-c", _OUTPUT, "bash", *argv], timeout=seconds)
    except CommandError as error:
        raise CommandError(host.name, argv, error.status, error.stderr) from None
    return piece(name, _decode_base64(host, name, result.stdout))


async def files(host: Host, *patterns: str) -> AsyncIterator[Piece]:
    """Yield the files that match the patterns as archive files named `hosts/NAME/path`.

    A pattern without a match is not an error.
    """
    lines = (await host.query(["sh", "-c", _FILES, "sh", *patterns], timeout=SECONDS)).stdout.splitlines()
    for path, content in zip_longest(lines[::2], lines[1::2], fillvalue=_NOISE):
        name = f"hosts/{host.name}{path}"
        yield piece(name, _decode_base64(host, name, content if path.startswith("/") else _NOISE))


async def large(host: Host, name: str, path: str) -> Piece:
    """Return an archive entry whose content is read in chunks from a large file on the host.

    The file must not change until all chunks have been read.
    """
    size = int((await host.query(["stat", "-c", "%s", "--", path])).stdout)

    async def parts() -> AsyncIterator[bytes]:
        for number in range(-(-size // CHUNK)):
            argv = ["bash", "-o", "pipefail", "-c", _PART, "bash", path, str(CHUNK), str(number)]
            yield _decode_base64(host, name, (await host.query(argv, timeout=SECONDS)).stdout)

    return Piece(name, size, parts())


def _decode_base64(host: Host, name: str, text: str) -> bytes:
    try:
        return base64.b64decode(text, validate=True)
    except binascii.Error:
        raise HostError(
            host.name,
            f"{name} is not valid base64 (not shown: it may be a secret)",
            advice="Check whether a login script on the host prints text in non-interactive sessions.",
        ) from None
