"""Back up instances and volumes on Ceph from snapshots, saving only the changes since the last archive."""

import asyncio
import json
from collections.abc import AsyncIterator, Mapping, Sequence
from dataclasses import asdict
from functools import partial
from itertools import count

from meshctl.contract.backup import Piece, piece
from meshctl.contract.cluster import Cluster
from meshctl.errors import CommandError, HostError, HostsError
from meshctl.host.base import Host
from meshctl.services.parsing import parse_output
from meshctl.services.together import together

from . import catalog
from .layers import INDEX, READER, SECONDS, Image, ImageSnapshot, diffs
from .snapshot_groups import SnapshotGroup, frozen, group_items

OSD_POOL = "ceph.osd.pool_name"


async def volumes(cluster: Cluster, stamp: str, base: str) -> AsyncIterator[Piece]:
    """Yield the archive files for all instances and volumes on Ceph.

    All snapshots are taken first, so that they are close in time. A failed image does not stop the others.
    """
    hosts = list(cluster.hosts.values())
    items, pools = await asyncio.gather(catalog.list_objects(hosts[0]), catalog.rbd_pools(hosts[0]))
    failures = [
        HostError(one.body["location"], f"{one} cannot be read") for one in items if one.images and not one.pool
    ]
    images = []
    for moment in group_items([one for one in items if one.pool in pools]):
        try:
            images += await _snapshots(hosts[0], moment, pools, base)
        except CommandError as error:
            failures.append(error)
    for image in images:
        try:
            async for one in _pieces(hosts, image, stamp):
                yield one
        except CommandError as error:
            failures.append(error)
    if failures:
        raise HostsError(failures)


async def _snapshots(
    host: Host, moment: SnapshotGroup, pools: Mapping[str, Mapping[str, str]], base: str
) -> list[ImageSnapshot]:
    images = []

    async def take_snapshot(pool: str, name: str) -> None:
        osd_pool = pools[pool][OSD_POOL]
        argv = ["python3", "-", "begin", osd_pool, name, base]
        result = await host.run(argv, stdin=READER, reason="the backup reads from a snapshot", timeout=SECONDS)
        images.append(parse_output(host.name, argv, partial(_parse_snapshot, pool, osd_pool, name), result.stdout))

    async with frozen(host, moment.frozen):
        await together(*(take_snapshot(item.pool, name) for item in moment.items for name in item.images))
    return images


def _parse_snapshot(pool: str, osd_pool: str, name: str, output: str) -> ImageSnapshot:
    data = json.loads(output)
    image = Image(pool, name, data["id"], data["size"], data["base"], data["snapshots"])
    return ImageSnapshot(image, osd_pool, data["since"], [(number, size) for number, size in data["layers"]])


async def _pieces(hosts: Sequence[Host], begun: ImageSnapshot, stamp: str) -> AsyncIterator[Piece]:
    """Yield an image's diffs and its index. The diffs are numbered, because they must be applied in order."""
    image, numbers = begun.image, count()
    async for content in diffs(hosts, begun):
        yield piece(f"{image.folder}/{next(numbers):06}.diff.gz", content)
    yield piece(f"{image.folder}/{INDEX}", json.dumps(asdict(image)).encode())
    argv = ["python3", "-", "finish", begun.osd_pool, image.name, stamp]
    await hosts[0].run(argv, stdin=READER, reason="the next backup builds on this snapshot")
