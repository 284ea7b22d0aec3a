"""What of a layer belongs in a backup.

A piece is what can't be made again: no files that follow from the topology, and no programs. Whatever
is here may be a secret, so none of it goes through parsers that quote in their errors.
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
"""For a command whose output becomes a piece."""

CHUNK = 4 << 20
"""Bytes of a large file that travel at once."""

_OUTPUT = '"$@" </dev/null | base64 -w0'
_FILES = (
    'for pattern; do for f in $pattern; do [ -f "$f" ] || continue; '
    'echo "$f"; base64 -w0 -- "$f" || exit; echo; done; done'
)
_NOISE = "?"
"""No base64: stands for what is missing, or belongs to no path."""
_PART = 'dd if="$1" bs="$2" skip="$3" count=1 status=none | base64 -w0'


@dataclass(frozen=True, slots=True)
class Piece:
    """One file of the archive. `size` is exactly how many bytes `chunks` brings."""

    name: str
    """Path in the archive."""
    size: int
    chunks: AsyncIterator[bytes] = field(repr=False)


@dataclass(frozen=True, slots=True)
class Saved:
    """An archive that was read, and is intact."""

    files: Mapping[str, bytes] = field(repr=False)
    """All but the compressed ones, which are the large ones."""
    parts: Callable[[], AsyncIterator[tuple[str, bytes]]]
    """Reads it again, for these."""


@dataclass(frozen=True, slots=True)
class Lost:
    """What archives have and the cluster lacks."""

    what: Sequence[str]
    """In an operator's words."""
    restore: Callable[[Cluster], Awaitable[None]]
    """Makes all of it, and overwrites nothing."""
    differences: Sequence[str] = ()
    """What a restored cluster does not have as the original had it, each with its reason."""


Data = Callable[[Cluster, str, str], AsyncIterator[Piece | str]]
"""Saves one kind of data. Gets the stamps as `Backup.volumes` does. A text names data that it has to leave out."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Backup(Ability):
    """What a layer has to give. `shared` and `own` only look, on a cluster that continues to work."""

    module: ClassVar[str] = "backup"

    shared: Callable[[Host, Cluster], AsyncIterator[Piece]] | None = None
    """What the layer keeps for all hosts, through any of them."""
    own: Callable[[Node, Host, Cluster], AsyncIterator[Piece]] | None = None
    """What a host alone has."""
    standstill: Callable[[Cluster], AsyncIterator[Piece]] | None = None
    """What can only be copied while a daemon is stopped: only on request, and everything runs again at its end."""
    volumes: Callable[[Cluster, str, str], AsyncIterator[Piece]] | None = None
    """Instances' data, on request. Gets the stamps of this archive and of the one that it builds on, if any."""
    data: Mapping[str, Data] = field(default_factory=dict)
    """Further data that is saved with the volumes, by the name with which `--without` leaves it out."""
    left_out: Callable[[Cluster, Collection[str]], Awaitable[list[str]]] | None = None
    """Names the layer's data that an archive does not hold, with sizes. Gets the kinds in it: "volumes", and `data`."""
    lost: Callable[[Cluster, Sequence[Saved], Sequence[str]], Awaitable[Lost]] | None = None
    """Only looks. Gets a chain of archives, oldest first, and the names that the operator has chosen, if any."""


def piece(name: str, content: bytes) -> Piece:
    """What is here already."""

    async def whole() -> AsyncIterator[bytes]:
        yield content

    return Piece(name, len(content), whole())


async def output(host: Host, name: str, argv: Sequence[str], *, seconds: float = SECONDS) -> Piece:
    """What a command prints, to the byte. Raises CommandError, naming that command, and its kin."""
    try:
        told = await host.query(["bash", "-o", "pipefail", "-c", _OUTPUT, "bash", *argv], timeout=seconds)
    except CommandError as error:
        raise CommandError(host.name, argv, error.status, error.stderr) from None
    return piece(name, _bytes(host, name, told.stdout))


async def files(host: Host, *patterns: str) -> AsyncIterator[Piece]:
    """The files that these match, as `hosts/NAME/path`; missing ones are no error."""
    told = (await host.query(["sh", "-c", _FILES, "sh", *patterns], timeout=SECONDS)).stdout.splitlines()
    for path, content in zip_longest(told[::2], told[1::2], fillvalue=_NOISE):
        name = f"hosts/{host.name}{path}"
        yield piece(name, _bytes(host, name, content if path.startswith("/") else _NOISE))


async def large(host: Host, name: str, path: str) -> Piece:
    """A file that doesn't change any more, in parts."""
    size = int((await host.query(["stat", "-c", "%s", "--", path])).stdout)

    async def parts() -> AsyncIterator[bytes]:
        for number in range(-(-size // CHUNK)):
            argv = ["bash", "-o", "pipefail", "-c", _PART, "bash", path, str(CHUNK), str(number)]
            yield _bytes(host, name, (await host.query(argv, timeout=SECONDS)).stdout)

    return Piece(name, size, parts())


def _bytes(host: Host, name: str, text: str) -> bytes:
    try:
        return base64.b64decode(text, validate=True)
    except binascii.Error:
        raise HostError(
            host.name,
            f"{name} is not valid base64 (not shown: it may be a secret)",
            advice="A login script on the host may print something where no terminal is.",
        ) from None
