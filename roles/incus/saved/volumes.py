"""Instances and volumes on Ceph into an archive: from snapshots, and only what has changed since the last archive."""

import asyncio
import base64
import json
from collections.abc import AsyncIterator, Mapping, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path

from meshctl.contract.backup import Piece, piece
from meshctl.contract.cluster import Cluster
from meshctl.errors import CommandError, HostError, HostsError, ParseError
from meshctl.host.base import Host
from meshctl.services.parsing import parse_output, parser
from meshctl.services.together import together

from . import catalog
from .moments import Moment, frozen, moments
from .reader import PART

INDEX = "image.json"
"""Beside an image's parts, once all are there."""
OSD_POOL = "ceph.osd.pool_name"
SECONDS = 300.0
"""For a part to travel."""

_READER = Path(__file__).with_name("reader.py").read_bytes()


@dataclass(frozen=True, slots=True)
class Image:
    """An RBD image in an archive. `base`: the stamp of the archive that has the rest of it."""

    pool: str
    """Incus' name."""
    name: str
    id: str
    size: int
    base: str

    @property
    def folder(self) -> str:
        """Of its parts: the same after it was renamed."""
        return f"volumes/{self.pool}/{self.id}"


async def volumes(cluster: Cluster, stamp: str, base: str) -> AsyncIterator[Piece]:
    """All snapshots first, so that they are of about the same moment. One that fails doesn't keep the others out."""
    hosts = list(cluster.hosts.values())
    items, pools = await asyncio.gather(catalog.look(hosts[0]), catalog.rbd_pools(hosts[0]))
    failures = [HostError(one.body["location"], f"{one} can't be read") for one in items if one.images and not one.pool]
    images = []
    for moment in moments([one for one in items if one.pool in pools]):
        try:
            images += await _snapshots(hosts[0], moment, pools, base)
        except CommandError as error:
            failures.append(error)
    for image in images:
        try:
            async for one in _pieces(hosts, pools[image.pool][OSD_POOL], image, stamp):
                yield one
        except CommandError as error:
            failures.append(error)
    if failures:
        raise HostsError(failures)


async def _snapshots(host: Host, moment: Moment, pools: Mapping[str, Mapping[str, str]], base: str) -> list[Image]:
    images = []

    async def one(pool: str, name: str) -> None:
        images.append(Image(pool, name, *await _snapshot(host, pools[pool][OSD_POOL], name, base)))

    async with frozen(host, moment.frozen):
        await together(*(one(item.pool, name) for item in moment.items for name in item.images))
    return images


async def _snapshot(host: Host, pool: str, name: str, base: str) -> tuple[str, int, str]:
    argv = ["python3", "-", "begin", pool, name, base]
    told = await host.run(argv, stdin=_READER, reason="a snapshot for the backup", timeout=SECONDS)
    return parse_output(host.name, argv, _begun, told.stdout)


@parser
def _begun(output: str) -> tuple[str, int, str]:
    told = json.loads(output)
    return told["id"], told["size"], told["base"]


async def _pieces(hosts: Sequence[Host], pool: str, image: Image, stamp: str) -> AsyncIterator[Piece]:
    """Three hosts read and compress a third each."""
    share = (image.size // PART // min(len(hosts), 3) + 1) * PART
    left = [(start, min(start + share, image.size)) for start in range(0, image.size, share)]
    while left:
        read = await asyncio.gather(*(_part(host, pool, image, *one) for host, one in zip(hosts, left, strict=False)))
        for _, one in read:
            yield one
        left = [(at, end) for (at, _), (_, end) in zip(read, left, strict=True) if at < end]
    yield piece(f"{image.folder}/{INDEX}", json.dumps(asdict(image)).encode())
    argv = ["python3", "-", "finish", pool, image.name, stamp]
    await hosts[0].run(argv, stdin=_READER, reason="the next backup builds on this snapshot")


async def _part(host: Host, pool: str, image: Image, start: int, end: int) -> tuple[int, Piece]:
    argv = ["python3", "-", "part", pool, image.name, image.base, str(start), str(end)]
    at, _, data = (await host.query(argv, stdin=_READER, timeout=SECONDS)).stdout.partition(" ")
    try:
        return int(at), piece(f"{image.folder}/{start}.diff.gz", base64.b64decode(data, validate=True))
    except ValueError:
        raise ParseError(host.name, argv, "a part of the image", "(not shown: it may hold secrets)") from None
