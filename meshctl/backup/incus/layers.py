"""Save an RBD image as a sequence of diffs.

A layer is the set of changes between two snapshots. There is one layer for each Incus snapshot, and a final layer for
the current data.
"""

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
"""The name of the index file that is added to an image's archive directory after all of its diffs are saved."""
SECONDS = 300.0
"""Timeout for transferring one part of an image, in seconds."""
LAYER = "meshctl-layer-"
"""The name prefix of the RBD snapshots that importing the diffs creates. The original snapshot's ID is appended."""
READER = Path(__file__).with_name("reader.py").read_bytes()


@dataclass(frozen=True, slots=True)
class Image:
    """An RBD image in an archive. For an incremental backup, `base` is the timestamp of the previous archive."""

    pool: str
    """The name of the storage pool in Incus."""
    name: str
    id: str
    size: int
    base: str
    snapshots: Mapping[str, str] = field(default_factory=dict)
    """The names of Incus' snapshots, by their ids in Ceph."""

    @property
    def folder(self) -> str:
        """The archive directory that holds the image's diffs. Renaming the image does not change this path."""
        return f"volumes/{self.pool}/{self.id}"


@dataclass(frozen=True, slots=True)
class ImageSnapshot:
    """An RBD image whose backup snapshot has been taken."""

    image: Image
    osd_pool: str
    since: int
    """The ID of the previous backup's snapshot, or 0 for a full backup."""
    layers: Sequence[tuple[int, int]]
    """The ID and size of each snapshot to save, oldest first."""


class _GoneError(Exception):
    """A snapshot was deleted while it was being read."""


def images(saved: Saved) -> dict[str, Image]:
    """Return the complete images of an archive, by their directories in it."""
    found = (Image(**json.loads(content)) for name, content in saved.files.items() if name.endswith(f"/{INDEX}"))
    return {one.folder: one for one in found}


def newest_full_backup(chain: Sequence[Mapping[str, Image]], image: Image) -> int | None:
    """Return the index of the newest archive in `chain` that has a full copy of the image.

    Return None if there is no full copy, or if the image is missing from one of the incremental archives after it.
    """
    for number in reversed(range(len(chain))):
        if image.folder not in chain[number]:
            break
        if not chain[number][image.folder].base:
            return number
    return None


async def diffs(hosts: Sequence[Host], begun: ImageSnapshot) -> AsyncIterator[bytes]:
    """Yield the image's diffs in order. If a snapshot expires during the backup, restart from an empty image."""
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


async def _layer(
    hosts: Sequence[Host], begun: ImageSnapshot, since: int, layer: int, size: int
) -> AsyncIterator[bytes]:
    """Yield the diffs between two snapshots. Up to three hosts each read and compress a range of the image."""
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
    result = await host.query(argv, stdin=READER, timeout=SECONDS, ok=(0, 1))
    if not result.ok:  # the snapshot may have been deleted while this part was read
        result = await host.query(argv, stdin=READER, timeout=SECONDS)
    at, _, data = result.stdout.partition(" ")
    if at == GONE:
        raise _GoneError
    try:
        return int(at), base64.b64decode(data, validate=True)
    except ValueError:
        raise ParseError(host.name, argv, "a part of the image", "(not shown: it may hold secrets)") from None
