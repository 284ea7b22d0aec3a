"""An RBD image as a sequence of diffs: one layer for each of Incus' snapshots, and a last one for its present data."""

import asyncio
import base64
import json
from collections.abc import AsyncIterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from meshctl.contract.backup import Saved
from meshctl.errors import HostError, ParseError
from meshctl.host.base import Host

from .reader import GONE, PART, diff

INDEX = "image.json"
"""Beside an image's parts, once all are there."""
SECONDS = 300.0
"""For a part to travel."""
LAYER = "meshctl-layer-"
"""How the snapshots that the diffs create begin. The id of the original snapshot follows."""
READER = Path(__file__).with_name("reader.py").read_bytes()


@dataclass(frozen=True, slots=True)
class Image:
    """An RBD image in an archive. `base`: the stamp of the archive that has the rest of it."""

    pool: str
    """Incus' name."""
    name: str
    id: str
    size: int
    base: str
    snapshots: Mapping[str, str] = field(default_factory=dict)
    """The names of Incus' snapshots, by their ids in Ceph."""

    @property
    def folder(self) -> str:
        """Of its parts: the same after it was renamed."""
        return f"volumes/{self.pool}/{self.id}"


@dataclass(frozen=True, slots=True)
class Begun:
    """An image whose snapshot for the backup is taken."""

    image: Image
    osd_pool: str
    since: int
    """The id of the base's snapshot, or 0."""
    layers: Sequence[tuple[int, int]]
    """Id and size of each snapshot to save, oldest first."""


class _GoneError(Exception):
    """A snapshot was deleted while it was being read."""


def images(saved: Saved) -> dict[str, Image]:
    """Return the complete images of an archive, by their directories in it."""
    found = (Image(**json.loads(content)) for name, content in saved.files.items() if name.endswith(f"/{INDEX}"))
    return {one.folder: one for one in found}


def first(chain: Sequence[Mapping[str, Image]], image: Image) -> int | None:
    """Return the number of the newest archive that has the image in full; None if one in between lacks it."""
    for number in reversed(range(len(chain))):
        if image.folder not in chain[number]:
            break
        if not chain[number][image.folder].base:
            return number
    return None


async def diffs(hosts: Sequence[Host], begun: Begun) -> AsyncIterator[bytes]:
    """Yield the diffs in order. After a snapshot that has expired meanwhile, they begin again with an empty image."""
    since, last = begun.since, begun.layers[-1][0]
    for layer, size in begun.layers:
        for start in dict.fromkeys((since, 0)):
            try:
                async for content in _layer(hosts, begun, start, layer, size):
                    yield content
            except _GoneError:
                since = 0
                yield diff(0)
            else:
                since = layer
                yield diff(size, snapshot="" if layer == last else f"{LAYER}{layer}")
                break
    if since != last:
        raise HostError(hosts[0].name, f"the backup's snapshot of {begun.image.name} was deleted while it was read")


async def _layer(hosts: Sequence[Host], begun: Begun, since: int, layer: int, size: int) -> AsyncIterator[bytes]:
    """Three hosts read and compress a third each."""
    share = (size // PART // min(len(hosts), 3) + 1) * PART
    left = [(start, min(start + share, size)) for start in range(0, size, share)]
    words = (begun.osd_pool, begun.image.name, since, layer)
    while left:
        read = await asyncio.gather(*(_part(host, *words, *one) for host, one in zip(hosts, left, strict=False)))
        for _, content in read:
            yield content
        left = [(at, end) for (at, _), (_, end) in zip(read, left, strict=True) if at < end]


async def _part(host: Host, *words: object) -> tuple[int, bytes]:
    argv = ["python3", "-", "part", *map(str, words)]
    told = await host.query(argv, stdin=READER, timeout=SECONDS, ok=(0, 1))
    if not told.ok:  # the snapshot may have gone in the middle of this part
        told = await host.query(argv, stdin=READER, timeout=SECONDS)
    at, _, data = told.stdout.partition(" ")
    if at == GONE:
        raise _GoneError
    try:
        return int(at), base64.b64decode(data, validate=True)
    except ValueError:
        raise ParseError(host.name, argv, "a part of the image", "(not shown: it may hold secrets)") from None
