"""Back up instances and volumes on Ceph from snapshots, saving only the changes since the last archive."""

import asyncio
import json
from collections.abc import AsyncIterator, Sequence
from dataclasses import asdict
from functools import partial
from itertools import count

from meshctl.contract.backup import Piece, piece
from meshctl.contract.cluster import Cluster
from meshctl.errors import HostError
from meshctl.host.base import Host
from meshctl.services.parsing import parse_output
from meshctl.services.together import together

from . import catalog
from .catalog import Item
from .layers import INDEX, READER, SECONDS, Image, ImageSnapshot, diffs
from .snapshot_groups import Failures, take_snapshots

OSD_POOL, DATA_POOL = "ceph.osd.pool_name", "ceph.osd.data_pool_name"


async def volumes(cluster: Cluster, stamp: str, base: str) -> AsyncIterator[Piece]:
    """Yield the archive files for all instances and volumes on Ceph.

    All snapshots are taken first, so that they are close in time. A failed image does not stop the others.
    """
    hosts = list(cluster.hosts.values())
    items, pools = await asyncio.gather(catalog.list_for_backup(hosts[0]), catalog.rbd_pools(hosts[0]))
    failures, images = Failures(), list[tuple[Item, ImageSnapshot]]()

    async def take_one(item: Item, name: str) -> None:
        images.append((item, await _snapshot(hosts[0], item.pool, pools[item.pool][OSD_POOL], name, base)))

    async def take(group: Sequence[Item]) -> None:
        await together(*(failures.attempt([one], take_one(one, name)) for one in group for name in one.images))

    await take_snapshots(hosts[0], [one for one in items if one.images and one.pool in {"", *pools}], take, failures)
    if whole := sorted({item.full_name for item, image in images if base and not image.since}):
        cluster.note(
            f"saved in full, because they are new or an archive was written elsewhere meanwhile: {', '.join(whole)}. "
            "For several destinations, use repositories"
        )
    for item, image in images:
        try:
            async for one in _pieces(hosts, image, stamp):
                yield one
        except HostError as error:
            failures[item] = error
    await failures.drop_deleted(hosts[0], cluster.note)
    failures.raise_all()


async def _snapshot(host: Host, pool: str, osd_pool: str, name: str, base: str) -> ImageSnapshot:
    argv = ["python3", "-", "begin", osd_pool, name, base]
    result = await host.run(argv, stdin=READER, reason="the backup reads from a snapshot", timeout=SECONDS)
    return parse_output(host.name, argv, partial(_parse_snapshot, pool, osd_pool, name), result.stdout)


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
